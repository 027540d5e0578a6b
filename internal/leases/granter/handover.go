package granter

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// waiterReconnectTime is how long waiters may take to queue again after a leader change. A waiter needs three seconds
// just to detect that its connection is dead.
const waiterReconnectTime = 5 * time.Second

// handover requests that a lease go to a waiting owner. The call stays pending until that owner has the lease or stops
// waiting, or the call is canceled. The holder learns of the request at its next renewal. The first pending handover
// decides which waiter is served next.
//
// A handover revokes nothing. It is not replicated, so the caller retries it at the next leader.
func (g *Granter) handover(c *call) {
	if s := g.findState(c.Name); s != nil && !s.hasGrant(c.Owner, s.token) && s.queue.first(c.Owner) != nil {
		s.handovers = append(s.handovers, c)
		s.changes.add(s.name)
		return
	}
	g.afterQuorumCheck(c, func() { g.resolveHandover(c) })
}

// resolveHandover replies, after a quorum check, to a handover whose target was not waiting or was already the
// holder.
func (g *Granter) resolveHandover(c *call) {
	s, to := g.findState(c.Name), c.Owner
	waitsInPool := slices.ContainsFunc(g.shownQueues(c.Name), func(q *waitQueue) bool { return q.first(to) != nil && q.first(to).pool != nil })
	switch {
	case waitsInPool:
		c.fail(targetError(to, ": this one waits for any permit of a semaphore, and gets the next free one in its turn"))
	case (s == nil || (s.queue.first(to) == nil && !s.hasGrant(to, s.token))) && g.cfg.Clock() < g.takeOverTime+waiterReconnectTime:
		c.fail(ErrNotExecuted) // the waiter may still be reconnecting to this leader
	case s == nil:
		c.fail(lease.ErrNotFound)
	case s.live && s.owner == to:
		c.reply(Response{Token: s.token}, nil)
	case s.queue.first(to) == nil:
		c.fail(targetError(to, ""))
	default:
		g.handover(c) // the waiter arrived during the quorum check
	}
}

// targetError refuses the target of a handover. detail is empty, or continues the sentence.
func targetError(to, detail string) error {
	var f lease.Faults
	f.Add("to", to, "an owner that is waiting for this lease"+detail)
	return f.Err()
}

// endHandovers completes the pending handovers to owner. token identifies the grant that owner has received, and is 0
// if owner has stopped waiting. Granter.mu is held.
func (s *leaseState) endHandovers(owner string, token uint64) {
	s.handovers = slices.DeleteFunc(s.handovers, func(c *call) bool {
		switch {
		case c.Owner != owner:
			return false
		case token != 0:
			c.reply(Response{Token: token}, nil)
		// All waiters are dropped at the end of a term, so the target may still get the lease.
		case c.g.TermOver() || c.task.Err() != nil:
			c.fail(lease.ErrUnknownOutcome)
		default:
			c.fail(targetError(owner, "; this one has left, but the holder may already have been asked to stop"))
		}
		s.changes.add(s.name)
		return true
	})
}

// wantedBy returns the target of the first pending handover, or "" if there is none. Granter.mu is held.
func (s *leaseState) wantedBy() string {
	if len(s.handovers) == 0 {
		return ""
	}
	return s.handovers[0].Owner
}
