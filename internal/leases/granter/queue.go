package granter

import (
	"container/list"
	"errors"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
)

// acquireCommand returns the Acquire command for c. A waiter's command carries its queue time, for the history.
func (c *call) acquireCommand() state.Command {
	cmd := state.Command{Kind: state.KindAcquire, Name: c.Name, Owner: c.Owner, TTL: c.TTL}
	if c.queueElement != nil {
		cmd = cmd.WithWaited((c.proposedAt - c.arrivedAt).Round(time.Millisecond))
	}
	return cmd
}

// waitQueue holds the waiters for one name in FIFO order. Thousands may leave and return at once, so every operation
// takes constant time.
type waitQueue struct {
	all     list.List // of *call
	byOwner map[string]*list.List
}

func (q *waitQueue) empty() bool { return q.all.Len() == 0 }

func (q *waitQueue) push(w *call) {
	if q.byOwner == nil {
		q.byOwner = map[string]*list.List{}
	}
	if q.byOwner[w.Owner] == nil {
		q.byOwner[w.Owner] = list.New()
	}
	w.queueElement, w.ownerElement = q.all.PushBack(w), q.byOwner[w.Owner].PushBack(w)
}

// remove removes w, which must be in the queue.
func (q *waitQueue) remove(w *call) {
	q.all.Remove(w.queueElement)
	ofOwner := q.byOwner[w.Owner]
	ofOwner.Remove(w.ownerElement)
	if ofOwner.Len() == 0 {
		delete(q.byOwner, w.Owner)
	}
	w.queueElement, w.ownerElement = nil, nil
}

// first returns the first waiter of owner, or nil if owner is not waiting.
func (q *waitQueue) first(owner string) *call {
	if ofOwner := q.byOwner[owner]; ofOwner != nil {
		return ofOwner.Front().Value.(*call)
	}
	return nil
}

// enqueue appends w to the queue of s. g.mu is held.
func (g *Granter) enqueue(s *leaseState, w *call) {
	n := s.queue.all.Len()
	if n == len(g.queuesLongerThan) {
		g.queuesLongerThan = append(g.queuesLongerThan, 0)
	}
	g.queuesLongerThan[n]++
	s.queue.push(w)
	g.waiterCount++
	s.changes.add(s.name)
}

// dequeue removes w from the queue of s. If its owner has no other waiter there, the handovers to that owner end.
// g.mu is held.
func (g *Granter) dequeue(s *leaseState, w *call) {
	s.queue.remove(w)
	g.waiterCount--
	n := s.queue.all.Len()
	g.queuesLongerThan[n]--
	if g.queuesLongerThan[n] == 0 {
		g.queuesLongerThan = g.queuesLongerThan[:n]
	}
	s.changes.add(s.name)
	if s.queue.first(w.Owner) == nil {
		s.endHandovers(w.Owner, 0)
	}
}

// restartHolderWaiters restarts the queued calls of the owner that has just got the lease, so that they receive the
// same grant. It skips the waiter whose Acquire command is in flight, because that waiter gets the command's result.
func (g *Granter) restartHolderWaiters(s *leaseState) {
	ofOwner := s.queue.byOwner[s.owner]
	if ofOwner == nil {
		return
	}
	for e := ofOwner.Front(); e != nil; {
		w := e.Value.(*call)
		e = e.Next()
		if w != s.proposedWaiter {
			g.dequeue(s, w)
			w.fail(errChanged)
		}
	}
}

// nextWaiter selects the waiter whose Acquire the caller must now propose. It returns nil if the queue is empty or a
// waiter's Acquire is already in flight. g.mu is held; s may be nil.
func (g *Granter) nextWaiter(s *leaseState) []*call {
	if s == nil || s.proposedWaiter != nil || s.queue.empty() {
		return nil
	}
	s.proposedWaiter = s.queue.all.Front().Value.(*call)
	if len(s.handovers) > 0 {
		s.proposedWaiter = s.queue.first(s.handovers[0].Owner)
	}
	s.proposedWaiter.proposedAt = g.cfg.Clock()
	return []*call{s.proposedWaiter}
}

// proposeNextWaiter proposes the acquire of the next waiter. g.mu is held.
func (g *Granter) proposeNextWaiter(s *leaseState) {
	if next := g.nextWaiter(s); next != nil {
		_ = g.proposer.propose(g.newProposal(nil, next, func([]state.Result, error) {}))
	}
}

// finishWaiters handles the outcome of the waiters' Acquire commands. A waiter stays in its queue until then, even if
// it was canceled and already has a response. g.mu is held.
func (g *Granter) finishWaiters(waiters []*call, rs []state.Result, err error) {
	retryLater := errors.Is(err, ErrNotAppended) && !errors.Is(err, ErrTermOver)
	for i, w := range waiters {
		s := g.findState(w.Name) // never nil while the name has a waiter
		s.proposedWaiter = nil
		switch staysQueued := retryLater || err == nil && rs[i].Code == state.Held; {
		case staysQueued && !w.answered && s.live && s.owner == w.Owner:
			g.dequeue(s, w)
			w.fail(errChanged)
		case staysQueued && !w.answered:
			// The waiter keeps its position. Either the command that should have freed the name had no effect, or
			// another acquire was faster, or the log is not accepting entries at the moment.
		case err != nil:
			g.dequeue(s, w)
			w.fail(callError(err))
		default:
			g.dequeue(s, w)
			g.finishAcquire(w, rs[i:i+1])
		}
		switch {
		case s.live:
		case retryLater:
			g.scheduleExpiryCheck(s, g.cfg.Clock()+retryDelay)
		default:
			g.proposeNextWaiter(s)
		}
		g.removeIfIdle(s)
	}
}
