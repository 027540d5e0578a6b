package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/client"
)

// giveUpWindow is how long after a release a waiter may give up. It spans the commit of the waiter's grant and the
// delivery of the response.
const giveUpWindow = 10 * time.Millisecond

// giveUpWaiting lets waiters give up while their grants are on the way. They call a node directly or through a client.
func giveUpWaiting(w *world, m *machine) func() {
	holder, waiter, twin := w.randomProcess(), w.randomProcess(), w.randomProcess()
	if holder == nil || waiter == nil || twin == nil || w.foreignNodeCount > 0 {
		return noop
	}
	w.nameCounter++
	prefix := fmt.Sprintf("given-up-%d", w.nameCounter)
	if w.coinFlip() {
		host := w.newMachine(prefix)
		w.connect(host)
		waiter = w.newProcess(host, host.id)
		c, err := client.Open(client.Config{Addrs: []string{m.addr}, Dial: waiter.net.Dial, Logger: discardLogger})
		if err != nil {
			w.reportViolation(fmt.Errorf("open client: %w", err))
			return noop
		}
		waiter.client = c
		w.connectingClients++
	}
	race := giveUpRace{
		holder: w.newHolder(holder, prefix+".holder"), waiter: w.newHolder(waiter, prefix+".waiter"), twin: w.newHolder(twin, prefix+".waiter"),
		stableLeader: w.keepsOneLeader(),
	}
	w.goroutines.Go(func() {
		if c := waiter.client; c != nil {
			defer waiter.cancel()
			defer c.Close()
			if err := w.bindClient(waiter); err != nil {
				return
			}
		}
		for i := range 6 {
			race.run(fmt.Sprint(prefix, ".", i))
		}
	})
	return noop
}

// giveUpRace has the callers of giveUpWaiting. The twin has the owner name of the waiter, in another process.
type giveUpRace struct {
	holder, waiter, twin *holder
	stableLeader         bool
}

// run releases name, and cancels its waiter at about the same time. The former holder then waits for the name again.
// If the twin has acquired the name meanwhile, the oracle checks that its grant lasts (G3). Without a twin, the name
// must be free at once.
func (r giveUpRace) run(name string) {
	h := r.holder
	ctx, cancel := context.WithTimeout(h.process.ctx, 2*time.Second)
	defer cancel()
	g, err := h.store().Acquire(ctx, name, h.ownerName, 5*time.Second)
	if err != nil {
		return
	}
	waitCtx, giveUp := context.WithCancel(r.waiter.process.ctx)
	var calls sync.WaitGroup
	var waitErr error
	calls.Go(func() { _, waitErr = r.waiter.store().AcquireWait(waitCtx, name, r.waiter.ownerName, 5*time.Second) })
	h.sleep(50 * time.Millisecond)
	time.AfterFunc(h.randomDuration(0, giveUpWindow), giveUp)
	hasTwin := h.rng.IntN(2) == 0
	if hasTwin {
		calls.Go(func() {
			r.twin.sleep(r.twin.randomDuration(0, 2*giveUpWindow))
			_, _ = r.twin.store().Acquire(ctx, name, r.twin.ownerName, 5*time.Second)
		})
	}
	releaseErr := h.store().Release(ctx, g)
	calls.Wait()

	ctx, cancel = context.WithTimeout(h.process.ctx, 500*time.Millisecond)
	defer cancel()
	_, err = h.store().AcquireWait(ctx, name, h.ownerName+".next", time.Second)
	if r.stableLeader && !hasTwin && waitErr != nil && releaseErr == nil && errors.Is(err, context.DeadlineExceeded) {
		h.world.reportViolation(fmt.Errorf("lease %q is not free after its waiter has given up: %w", name, err))
	}
}
