package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// transferOverSlowLinks transfers leadership while the links to the leader are slow, so that the old leader learns late
// that it has been replaced. Meanwhile the old leader keeps receiving reads.
func transferOverSlowLinks(w *world, _ *machine) func() {
	lead := w.leader()
	if lead == nil {
		return func() {}
	}
	slow, wait := w.slowLinkDelay, time.Duration(0)
	if w.chance(0.7) {
		slow, wait = w.growingDelay()
	}
	w.setLinksLocked(lead, true, false, memnet.Link{Delay: slow})
	p := lead.process
	w.goroutines.Go(func() {
		time.Sleep(wait)
		w.transferWhileReading(p)
	})
	return func() { w.setLinksLocked(lead, true, false, memnet.Link{}) }
}

// transferWhileReading requests a leadership transfer from the leader p, and reads from p meanwhile. Sometimes
// leadership soon returns to p, while messages from its previous term are still in flight.
func (w *world) transferWhileReading(p *process) {
	ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
	defer cancel()
	w.goroutines.Go(func() { w.pollLeases(ctx, p) })
	if _, err := w.requestTransfer(ctx, p, ""); err != nil || w.coinFlip() { // the transfer may fail, like any call here
		return
	}
	time.Sleep(time.Duration(w.randomFloat() * float64(time.Second)))
	_, _ = w.requestTransfer(ctx, p, p.node().ID())
}

// failedTransferTime is how long a transfer over slow links can pause grants after its caller has given up.
const failedTransferTime = 12 * time.Second

// requestTransfer requests a leadership transfer. The availability check is suspended meanwhile, because an
// operator's transfer is not a failure of the leader.
func (w *world) requestTransfer(ctx context.Context, p *process, to string) (leader string, err error) {
	w.transfersInFlight.Add(1)
	defer w.transfersInFlight.Add(-1)
	leader, err = p.node().Transfer(ctx, to)
	if err != nil {
		w.failedTransferPause.extend(failedTransferTime)
	}
	return leader, err
}

// growingDelay returns a function whose delay grows gradually to a random maximum of up to a second, and the time until
// it reaches that maximum. A sudden delay would look like an outage, and the leader would step down.
func (w *world) growingDelay() (delay func() time.Duration, rampTime time.Duration) {
	began, maxDelay := time.Now(), time.Duration(w.randomFloat()*float64(time.Second))
	return func() time.Duration { return min(maxDelay, time.Since(began)/2) }, 2 * maxDelay
}

// pollInterval is the time between two reads of pollLeases.
const pollInterval = 100 * time.Millisecond

// pollLeases reads the leases from p in turn, without waiting for the responses.
func (w *world) pollLeases(ctx context.Context, p *process) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for i := 0; ctx.Err() == nil; i++ {
		name := w.leaseNames[i%len(w.leaseNames)]
		w.goroutines.Go(func() {
			ctx, cancel := context.WithTimeout(p.ctx, 2*time.Second)
			defer cancel()
			_, _ = recorder{p.node(), w, p}.Get(ctx, name)
		})
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
		}
	}
}

// transferToAny requests a leadership transfer to any other node, twice. The first caller gives up quickly.
func transferToAny(w *world, _ *machine) func() {
	p := w.randomProcess()
	if p == nil || w.opts.Nodes == 1 {
		return noop
	}
	short := time.Duration(w.randomFloat() * float64(300*time.Millisecond))
	w.requestedTransfers += 2
	w.goroutines.Go(func() {
		_, _ = w.transferWithin(p, "", short)
		if _, err := w.transferWithin(p, "", 10*time.Second); err != nil && w.expectsStableLeader() {
			w.reportViolation(fmt.Errorf("transfer through %s, with nothing broken: %w", p.name, err))
		}
	})
	return noop
}

// transferRepeatedly makes several callers repeatedly request a transfer to one node, which may be down.
func transferRepeatedly(w *world, _ *machine) func() {
	to := w.machineIDs[int(w.randomFloat()*float64(len(w.machineIDs)))]
	for range 2 + int(3*w.randomFloat()) {
		p, times := w.randomProcess(), 1+int(4*w.randomFloat())
		if p == nil {
			continue
		}
		w.goroutines.Go(func() {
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
