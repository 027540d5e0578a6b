package granter

import (
	"context"
	"slices"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// handover is one request to give a lease to a waiting owner. It is pending until
// that owner has the lease, waits no longer, or the caller of the request leaves.
// The holder hears of it with its next renewal, and the first pending one decides
// who is served next.
type handover struct {
	to    string
	done  chan struct{} // closed when it is no longer pending
	token uint64        // of the grant; 0 when the owner waits no longer
}

// returnTime is how long waiters may take to come back after a change of leader: a
// silent connection is noticed after three seconds.
const returnTime = 5 * time.Second

// handover takes nothing from the holder: if that does not release, ctx ends
// first. Only this leader knows of it, so it is repeated at the next one.
func (g *Granter) handover(ctx context.Context, name, to string) (Answer, error) {
	g.mu.Lock()
	s := g.find(name)
	switch {
	case (s == nil || s.queue.first(to) == nil && !s.is(to, s.token)) && g.cfg.Clock() < g.began+returnTime:
		g.mu.Unlock()
		return Answer{}, ErrNotLeader // its waiter may be on the way here
	case s == nil:
		g.mu.Unlock()
		return Answer{}, lease.ErrNotFound
	case s.live && s.owner == to:
		defer g.mu.Unlock()
		return Answer{Token: s.token}, nil
	case s.queue.first(to) == nil:
		g.mu.Unlock()
		return Answer{}, notWaiting(to)
	}
	h := &handover{to: to, done: make(chan struct{})}
	s.handovers = append(s.handovers, h)
	s.notes.add(name)
	g.mu.Unlock()
	select {
	case <-h.done:
	case <-ctx.Done():
	case <-g.ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	s.handovers = slices.DeleteFunc(s.handovers, func(other *handover) bool { return other == h })
	s.notes.add(name)
	switch {
	case h.token != 0:
		return Answer{Token: h.token}, nil
	case ctx.Err() != nil, g.Over():
		// The holder may have heard of it, and its release may be in the log. All waiters
		// leave when the term ends, which says nothing of this one.
		return Answer{}, lease.ErrUnknownOutcome
	}
	return Answer{}, notWaiting(to)
}

func notWaiting(to string) error {
	var f lease.Faults
	f.Add("to", to, "the owner of an acquire that waits for this name")
	return f.Err()
}

// endHandovers ends the pending handovers to owner, who has got the lease with
// this token, or 0 when the owner waits no longer. Granter.mu is held.
func (s *slot) endHandovers(owner string, token uint64) {
	s.handovers = slices.DeleteFunc(s.handovers, func(h *handover) bool {
		if h.to == owner {
			h.token = token
			close(h.done)
		}
		return h.to == owner
	})
}

// wantedBy returns the owner to whom the lease shall go, "" for nobody.
// Granter.mu is held.
func (s *slot) wantedBy() string {
	if len(s.handovers) == 0 {
		return ""
	}
	return s.handovers[0].to
}
