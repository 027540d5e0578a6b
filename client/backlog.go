package client

import (
	"sync"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
)

// backlog holds the renewals that wait because their member has maxInFlight renewals in flight. One goroutine for
// each member waits on behalf of all of them. The zero value is ready to use. It is safe for concurrent use.
type backlog struct {
	mu      sync.Mutex
	waiting map[*member][]*renewCall // has a member for as long as drain runs for it
}

// sendOrQueue sends r at once if its member's limit allows it, and otherwise after the renewals that already wait.
func (b *backlog) sendOrQueue(r *renewCall) {
	b.mu.Lock()
	waiting, draining := b.waiting[r.member]
	if !draining {
		select {
		case r.member.inFlight[classRenew] <- struct{}{}:
			b.mu.Unlock()
			r.send()
			return
		default:
		}
		if b.waiting == nil {
			b.waiting = map[*member][]*renewCall{}
		}
		r.client.calls.Go(func() { b.drain(r.member) })
	}
	b.waiting[r.member] = append(waiting, r)
	err := r.attempt.Enter(r) // under b.mu, so before drain can make the link the task's step
	b.mu.Unlock()
	if err != nil {
		r.Cancel(err)
	}
}

// drain sends the renewals that wait for m, in order, until there are none. Every attempt releases the semaphore when
// it times out or the client closes, so drain cannot block forever.
func (b *backlog) drain(m *member) {
	for waiting := b.take(m); len(waiting) > 0; waiting = b.take(m) {
		for _, r := range waiting {
			m.inFlight[classRenew] <- struct{}{}
			if r.dequeued.CompareAndSwap(false, true) {
				r.send()
			} else {
				<-m.inFlight[classRenew]
			}
		}
	}
}

// take removes and returns the renewals that wait for m. If there are none, drain must return.
func (b *backlog) take(m *member) []*renewCall {
	b.mu.Lock()
	defer b.mu.Unlock()
	waiting := b.waiting[m]
	if len(waiting) == 0 {
		delete(b.waiting, m)
	} else {
		b.waiting[m] = nil
	}
	return waiting
}

// Cancel implements async.Canceller for a renewal in the backlog, which is then certain not to be sent (G6).
func (r *renewCall) Cancel(error) {
	if r.dequeued.CompareAndSwap(false, true) {
		err := rpc.Error(wire.Detail(lease.ErrUnavailable), "not sent: too many calls to this member are in flight")
		r.finishFirstAttempt(renewResult{attempt: attempt{r.member, err}})
	}
}
