package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
)

// randomProcess returns the process of a random machine, or nil if that machine is down. w.mu is held.
func (w *world) randomProcess() *process {
	return w.machines[w.ids[int(w.randomFloat()*float64(len(w.ids)))]].process
}

// transferToAny requests a leadership transfer to any other node, twice. The first caller gives up quickly.
func transferToAny(w *world, _ *machine) func() {
	p := w.randomProcess()
	if p == nil || w.opts.Nodes == 1 {
		return noop
	}
	short := time.Duration(w.randomFloat() * float64(300*time.Millisecond))
	w.requestedTransfers += 2
	w.work.Go(func() {
		_, _ = w.transferWithin(p, "", short)
		if _, err := w.transferWithin(p, "", 10*time.Second); err != nil && w.expectsStableLeader() {
			w.reportViolation(fmt.Errorf("transfer through %s, with nothing broken: %w", p.name, err))
		}
	})
	return noop
}

// transferRepeatedly makes several callers repeatedly request a transfer to one node, which may be down.
func transferRepeatedly(w *world, _ *machine) func() {
	to := w.ids[int(w.randomFloat()*float64(len(w.ids)))]
	for range 2 + int(3*w.randomFloat()) {
		p, times := w.randomProcess(), 1+int(4*w.randomFloat())
		if p == nil {
			continue
		}
		w.work.Go(func() {
			for range times {
				_, _ = w.transferWithin(p, to, 3*time.Second)
			}
		})
	}
	return noop
}

// transferWithin requests a leadership transfer through the node of p, with a timeout, and traces the result.
func (w *world) transferWithin(p *process, to string, timeout time.Duration) (leader string, err error) {
	ctx, cancel := context.WithTimeout(p.ctx, timeout)
	defer cancel()
	leader, err = w.requestTransfer(ctx, p, to)
	w.tracef("transfer through %s to %q: leader %q, %v", p.name, to, leader, err)
	return leader, err
}

// handover queues three waiters for a name, and requests a handover to the last of them twice, through two nodes.
// The first caller gives up early.
func handover(w *world, _ *machine) func() {
	holder, first, second := w.randomProcess(), w.randomProcess(), w.randomProcess()
	if holder == nil || first == nil || second == nil {
		return noop
	}
	w.nameCounter++
	name := fmt.Sprintf("handover-%d", w.nameCounter)
	h := w.newHolder(holder, name+".holder")
	// A new leader does not know the handover's target until the request is repeated there.
	stable := w.expectsStableLeader() && !slices.ContainsFunc(w.opts.Faults, func(k string) bool { return leaderChangingFaults[k] })
	w.work.Go(func() {
		ctx, cancel := context.WithTimeout(holder.ctx, 20*time.Second)
		defer cancel()
		g, err := h.store().Acquire(ctx, name, h.name, 15*time.Second)
		if err != nil {
			return
		}
		b := h.trackHold(g)
		defer h.endHold(b)
		served := make(chan string, 3)
		var queued [3]atomic.Bool
		for i := range 3 {
			owner := fmt.Sprintf("%s.%d", name, i)
			w.work.Go(func() { w.waitInQueue(ctx, first, name, owner, &queued[i], served) })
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
				w.reportViolation(fmt.Errorf("lease %q cannot be handed over to %q, who waits for it: %w", name, to, err))
			}
			results <- err
		}
		firstTimeout := h.randomDuration(50*time.Millisecond, 400*time.Millisecond)
		w.work.Go(func() { requestHandover(first, firstTimeout) })
		h.sleep(h.randomDuration(0, 40*time.Millisecond))
		w.work.Go(func() { requestHandover(second, 10*time.Second) })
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

// manyWaiters queues many waiters for one name through one node, and in a few runs thousands. A holder on the same
// node must be able to keep renewing.
func manyWaiters(w *world, m *machine) func() {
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
		w.work.Go(func() {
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

// startRenewalProbe starts a holder in p that renews its own lease until end is called. w.mu is held.
func (w *world) startRenewalProbe(p *process) (end func()) {
	w.nameCounter++
	ctx, cancel := context.WithCancel(p.ctx)
	h := w.newHolder(p, fmt.Sprintf("beside-%d", w.nameCounter))
	w.work.Go(func() { h.probeRenewals(ctx, h.name) })
	return cancel
}

// maxRenewalLatency is how long a renewal may take if the network is healthy and the leader does not change. A
// renewal needs no disk.
const maxRenewalLatency = 1500 * time.Millisecond

// probeRenewals renews a lease with a constant TTL until ctx ends. While there is a leader, no other caller may
// delay the renewals.
func (h *holder) probeRenewals(ctx context.Context, name string) {
	w, ttl := h.world, 15*time.Second
	mustBePrompt := w.harmlessOnly && !slices.ContainsFunc(w.opts.Faults, func(k string) bool { return leaderChangingFaults[k] })
	g, err := h.store().AcquireWait(ctx, name, h.name, ttl)
	if err != nil {
		return
	}
	tracker := h.trackHold(g)
	defer h.endHold(tracker)
	for ctx.Err() == nil && h.sleep(200*time.Millisecond) {
		node, began := h.process.node(), w.now()
		term := node.Status().Term
		next, err := h.store().Renew(ctx, g, ttl)
		took := w.now() - began
		// A leader that is waiting for its disk learns late that it has been replaced, so check the terms of all
		// nodes.
		if mustBePrompt && took > maxRenewalLatency && uint64(w.highestTerm()) == term && node.Status().Leader != "" {
			w.reportViolation(fmt.Errorf("a renewal of %q through %s took %v without a change of leader", name, h.process.name, took))
		}
		if err != nil {
			return
		}
		g = next
		if !tracker.noteRenewal(g) {
			return
		}
	}
}

// manyWatchers starts many watchers of all leases on one node. After an error, each resumes on another node.
func manyWatchers(w *world, m *machine) func() {
	if m.process == nil {
		return noop
	}
	ctx, cancel := context.WithCancel(context.Background())
	for range 20 {
		at := w.randomProcess()
		if at == nil {
			continue
		}
		w.work.Go(func() {
			seen := uint64(0)
			for _, p := range []*process{m.process, at} {
				if p != nil {
					seen = w.checkWatch(ctx, p.node(), seen)
				}
			}
		})
	}
	return cancel
}

// checkWatch watches all leases from the index seen, checks the order of the events, and returns the last index
// that it saw.
func (w *world) checkWatch(ctx context.Context, node *raftlease.Node, seen uint64) uint64 {
	ctx, cancel := context.WithTimeout(ctx, maxRepairDelay)
	defer cancel()
	tokens := map[string]uint64{}
	err := node.Watch(ctx, "", seen, func(e lease.Event) error {
		r := e.Record
		if e.Index < seen {
			w.reportViolation(fmt.Errorf("watch at %s: index %d after %d", node.ID(), e.Index, seen))
		}
		if r.Token != 0 && r.Token < tokens[r.Name] {
			w.reportViolation(fmt.Errorf("G2: watch at %s: token %d of %q after %d", node.ID(), r.Token, r.Name, tokens[r.Name]))
		}
		seen, tokens[r.Name] = e.Index, max(tokens[r.Name], r.Token)
		return nil
	})
	if !errors.Is(err, lease.ErrUnavailable) && !errors.Is(err, lease.ErrClosed) {
		w.reportViolation(fmt.Errorf("watch at %s: unexpected kind of error: %w", node.ID(), err))
	}
	return seen
}
