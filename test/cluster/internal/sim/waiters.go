package sim

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// handOverToLastWaiter queues three waiters for a name, and requests a handover to the last waiter. It sends the
// request twice, through two nodes. The first request times out early.
func handOverToLastWaiter(w *world, _ *machine) func() {
	holder, first, second := w.randomProcess(), w.randomProcess(), w.randomProcess()
	if holder == nil || first == nil || second == nil {
		return noop
	}
	w.nameCounter++
	name := fmt.Sprintf("handover-%d", w.nameCounter)
	h := w.newHolder(holder, name+".holder")
	// A new leader does not know the handover's target until the request is repeated there.
	stable := w.keepsOneLeader()
	w.goroutines.Go(func() {
		ctx, cancel := context.WithTimeout(holder.ctx, 20*time.Second)
		defer cancel()
		g, err := h.store().Acquire(ctx, name, h.ownerName, 15*time.Second)
		if err != nil {
			return
		}
		b := h.trackHold(g)
		defer h.endHold(b)
		served := make(chan string, 3)
		var queued [3]atomic.Bool
		for i := range 3 {
			owner := fmt.Sprintf("%s.%d", name, i)
			w.goroutines.Go(func() { w.waitInQueue(ctx, first, name, owner, &queued[i], served) })
			h.sleep(50 * time.Millisecond)
		}
		to := name + ".2"
		results := make(chan error, 2)
		requestHandover := func(p *process, timeout time.Duration) {
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			wasQueued := queued[2].Load()
			_, err := p.node().Handover(ctx, name, to)
			if stable && (errors.Is(err, lease.ErrInvalid) || errors.Is(err, lease.ErrNotFound)) && wasQueued && queued[2].Load() {
				w.reportViolation(fmt.Errorf("lease %q cannot be handed over to its waiter %q: %w", name, to, err))
			}
			results <- err
		}
		firstTimeout := h.randomDuration(50*time.Millisecond, 400*time.Millisecond)
		w.goroutines.Go(func() { requestHandover(first, firstTimeout) })
		h.sleep(h.randomDuration(0, 40*time.Millisecond))
		w.goroutines.Go(func() { requestHandover(second, 10*time.Second) })
		<-results // the first caller has given up
		h.sleep(h.randomDuration(0, 200*time.Millisecond))
		undecided := len(results) == 0
		h.release(g)
		select {
		case owner := <-served:
			if stable && undecided && owner != to {
				w.reportViolation(fmt.Errorf("lease %q was to be handed over to %q, but %q got it", name, to, owner))
			}
		case <-ctx.Done():
		}
	})
	return noop
}

// waitInQueue waits for name, and holds it briefly.
func (w *world) waitInQueue(ctx context.Context, p *process, name, owner string, queued *atomic.Bool, served chan<- string) {
	h := w.newHolder(p, owner)
	time.AfterFunc(40*time.Millisecond, func() { queued.Store(true) }) // by then the waiter is queued
	g, err := h.store().AcquireWait(ctx, name, owner, 2*time.Second)
	queued.Store(false)
	if err != nil {
		return
	}
	tracker := h.trackHold(g)
	served <- owner
	h.sleep(10 * time.Millisecond)
	h.endHold(tracker)
	h.release(g)
}

// queueManyWaiters queues dozens of waiters, or occasionally thousands, for one name through one node. A holder on the
// same node must be able to keep renewing.
func queueManyWaiters(w *world, m *machine) func() {
	p := m.process
	if p == nil {
		return noop
	}
	n := 10 + int(w.randomFloat()*60)
	if w.chance(0.03) {
		n = 3000
	}
	w.nameCounter++
	name := fmt.Sprintf("crowd-%d", w.nameCounter)
	w.tracef("%d callers wait for %q", n, name)
	ctx, cancel := context.WithCancel(p.ctx)
	stopProbe := w.startRenewalProbe(p)
	for i := range n {
		w.goroutines.Go(func() {
			g, err := p.node().AcquireWait(ctx, name, fmt.Sprint(name, ".", i), 15*time.Second)
			if err == nil {
				_ = p.node().Release(ctx, g)
			}
		})
	}
	return func() {
		cancel()
		stopProbe()
	}
}
