package granter

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// returnTime is how long waiters may take to come back after a change of leader: a
// silent connection is noticed after three seconds.
const returnTime = 5 * time.Second

// handover asks that a lease be given to a waiting owner. It is pending until that owner has the lease,
// waits no longer, or the call is cancelled. The holder hears of it with its next renewal, and the first
// pending one decides who is served next.
//
// It takes nothing from the holder. Only this leader knows of it, so it is repeated at the next one.
func (g *Granter) handover(c *call) {
	if s := g.find(c.Name); s != nil && !s.is(c.Owner, s.token) && s.queue.first(c.Owner) != nil {
		s.handovers = append(s.handovers, c)
		s.notes.add(s.name)
		return
	}
	g.confirm(c, func() { g.noHandover(c) })
}

// noHandover answers why there is nothing to hand over, once that is confirmed.
func (g *Granter) noHandover(c *call) {
	switch s, to := g.find(c.Name), c.Owner; {
	case (s == nil || s.queue.first(to) == nil && !s.is(to, s.token)) && g.cfg.Clock() < g.began+returnTime:
		c.fail(ErrNotLeader) // its waiter may be on the way here
	case s == nil:
		c.fail(lease.ErrNotFound)
	case s.live && s.owner == to:
		c.reply(Answer{Token: s.token}, nil)
	case s.queue.first(to) == nil:
		c.fail(notWaiting(to))
	default:
		g.handover(c) // the waiter has come during the round
	}
}

func notWaiting(to string) error {
	var f lease.Faults
	f.Add("to", to, "an owner that is waiting for this lease")
	return f.Err()
}

// endHandovers ends the pending handovers to owner, who has got the lease with
// this token, or 0 when the owner waits no longer. Granter.mu is held.
func (s *slot) endHandovers(owner string, token uint64) {
	s.handovers = slices.DeleteFunc(s.handovers, func(c *call) bool {
		switch {
		case c.Owner != owner:
			return false
		case token != 0:
			c.reply(Answer{Token: token}, nil)
		case c.g.Over() || c.task.Err() != nil: // all waiters leave when the term ends, which says nothing of this one
			c.fail(lease.ErrUnknownOutcome)
		default:
			c.fail(notWaiting(owner))
		}
		s.notes.add(s.name)
		return true
	})
}

// wantedBy returns the owner to whom the lease shall go, "" for nobody.
// Granter.mu is held.
func (s *slot) wantedBy() string {
	if len(s.handovers) == 0 {
		return ""
	}
	return s.handovers[0].Owner
}
