package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var ttls = []time.Duration{time.Second, 2 * time.Second, 5 * time.Second, 15 * time.Second}

// discardLogger is the logger of jobs and clients. The trace already has everything that they would log.
var discardLogger = slog.New(slog.DiscardHandler)

// holder is one caller in a process. It performs its operations sequentially.
type holder struct {
	world      *world
	process    *process
	rng        *rand.Rand
	ownerName  string // the holder's owner name, which is usually unique
	putCount   int
	groupCount int
}

func (w *world) newHolder(p *process, name string) *holder {
	return &holder{world: w, process: p, rng: w.forkRand(), ownerName: name}
}

// store returns the process's current node or client, wrapped in a recorder.
func (h *holder) store() recorder { return recorder{h.process.store(), h.world, h.process} }

func (h *holder) runWorkload() {
	for h.sleep(h.randomDuration(0, time.Second)) {
		name, ttl := h.world.leaseNames[h.rng.IntN(len(h.world.leaseNames))], ttls[h.rng.IntN(len(ttls))]
		switch h.rng.IntN(7) {
		case 0, 1, 2:
			h.holdManually(name, ttl)
		case 3, 4:
			h.runJob(name, ttl)
		case 5:
			h.holdGroup(name, ttl)
		default:
			ctx, cancel := context.WithTimeout(h.process.ctx, h.randomDuration(0, 5*time.Second))
			_, _ = h.store().Get(ctx, name) // the oracle checks the result
			cancel()
		}
	}
}

// runJob holds the lease or a permit through lease.Run or lease.RunAll, as services do.
func (h *holder) runJob(name string, ttl time.Duration) {
	job := lease.Job{Name: name, Owner: h.ownerName + "/job", TTL: ttl, MaxWait: h.randomDuration(time.Millisecond, 10*time.Second), Logger: discardLogger}
	length := h.randomDuration(0, 3*ttl)
	// Errors are ignored here: only the recorded holds matter.
	if h.rng.IntN(3) == 0 && h.process.client == nil {
		job.Owner = "" // the default owner, which most services use
	}
	work := func(ctx context.Context, all ...lease.Grant) error {
		for _, g := range all {
			defer h.endHold(h.trackHold(g))
		}
		select {
		case <-ctx.Done():
			h.sleep(h.randomDuration(0, time.Second)) // the job is slow to stop
		case <-time.After(length):
		}
		return nil
	}
	if other := h.world.leaseNames[h.rng.IntN(len(h.world.leaseNames))]; h.rng.IntN(5) == 0 && other != name {
		job.Name, job.Owner = "", ""
		_ = lease.RunAll(h.process.ctx, h.jobStore(), job, []string{name, other}, func(ctx context.Context, all []lease.Grant) error { return work(ctx, all...) })
		return
	}
	if h.rng.IntN(5) == 0 {
		job.Name, job.Slots = semaphore.Semaphore, semaphore.Permits
	}
	_ = lease.Run(h.process.ctx, h.jobStore(), job, func(ctx context.Context, g lease.Grant) error { return work(ctx, g) })
}

// steadyTTL is the TTL of steady holders, which try to keep their lease through every failover.
const steadyTTL = 15 * time.Second

// holdSteadily holds the lease name for as long as the process runs, and counts each time that the lease is lost.
func (h *holder) holdSteadily(name string) {
	job := lease.Job{Name: name, Owner: h.ownerName, TTL: steadyTTL, Logger: discardLogger, Events: func(e lease.HoldEvent) {
		if e.Kind == lease.HoldLost && !h.process.crashed.Load() && h.process.ctx.Err() == nil {
			h.world.recordLostLease(e.Err)
		}
	}}
	_ = lease.RunLoop(h.process.ctx, h.jobStore(), job, func(ctx context.Context, g lease.Grant) error {
		tracker := h.trackHold(g)
		defer h.endHold(tracker)
		<-ctx.Done()
		return nil
	})
}

// holdManually calls the store directly: it acquires the lease, renews it a few times, sometimes too late, and may
// release it.
func (h *holder) holdManually(name string, ttl time.Duration) {
	g, ok := h.acquire(name, ttl)
	if !ok {
		return
	}
	if h.world.mayBeReleased(g) { // an earlier release of this grant may still be in flight; see lease.Store
		h.release(g)
		return
	}
	tracker := h.trackHold(g)
	defer func() { h.endHold(tracker) }()
	for range h.rng.IntN(8) {
		if !h.sleep(h.renewalDelay(g)) {
			return
		}
		h.awaitResume()
		if h.rng.IntN(4) == 0 {
			h.put(g)
		}
		if h.rng.IntN(4) == 0 {
			ttl = ttls[h.rng.IntN(len(ttls))]
		}
		ctx, cancel := context.WithTimeout(h.process.ctx, h.randomDuration(10*time.Millisecond, ttl))
		next, err := h.store().Renew(ctx, g, ttl)
		cancel()
		switch {
		case err == nil:
			g = next
			if tracker.noteRenewal(g) {
				continue
			}
			h.endHold(tracker)
			tracker = h.trackHold(g)
		case g.Check() != nil:
			return
		}
	}
	switch h.rng.IntN(4) {
	case 0: // abandon the grant
	case 1: // hold the grant until it expires
		h.sleep(ttl)
	default:
		h.endHold(tracker)
		h.release(g)
	}
}

// acquire acquires name, and sometimes repeats the call, since every call must be safe to retry.
func (h *holder) acquire(name string, ttl time.Duration) (g lease.Grant, ok bool) {
	for range 1 + h.rng.IntN(3) {
		acquire := h.store().Acquire
		if h.rng.IntN(2) == 0 {
			acquire = h.store().AcquireWait
		}
		ctx, cancel := context.WithTimeout(h.process.ctx, h.randomDuration(10*time.Millisecond, 8*time.Second))
		next, err := acquire(ctx, name, h.ownerName, ttl)
		cancel()
		switch {
		case err == nil:
			g, ok = next, true
		case ok || errors.Is(err, lease.ErrHeld):
			return g, ok // a grant from an earlier attempt remains valid
		}
		if ok && h.rng.IntN(4) > 0 {
			return g, ok
		}
	}
	return g, ok
}

// put writes one or more unique values under g, which may already have expired. It then reads the lease, so that
// the oracle can check that the last write won.
func (h *holder) put(g lease.Grant) {
	for range 1 + h.rng.IntN(3) {
		h.putCount++
		ctx, cancel := context.WithTimeout(h.process.ctx, h.randomDuration(10*time.Millisecond, 5*time.Second))
		err := h.store().Put(ctx, g, fmt.Append(nil, h.ownerName, " ", h.putCount)) // the oracle checks the result
		cancel()
		if err != nil {
			break
		}
	}
	ctx, cancel := context.WithTimeout(h.process.ctx, time.Second)
	defer cancel()
	_, _ = h.store().Get(ctx, g.Name)
}

// renewalDelay returns a random time until the next renewal. Usually the renewal comes well before g ends. Sometimes it
// comes too late, which the store must detect, or close to the moment at which the store expires the grant.
func (h *holder) renewalDelay(g lease.Grant) time.Duration {
	switch h.rng.IntN(8) {
	case 0:
		return h.randomDuration(0, g.TTL*3/2)
	case 1, 2:
		return max(0, g.Remaining()+h.randomDuration(-5*time.Millisecond, g.TTL/250+10*time.Millisecond))
	}
	return h.randomDuration(0, g.TTL*2/3)
}

// release releases g once or twice. The caller must not renew g afterwards.
func (h *holder) release(g lease.Grant) {
	for range 1 + h.rng.IntN(2) {
		ctx, cancel := context.WithTimeout(h.process.ctx, h.randomDuration(10*time.Millisecond, 5*time.Second))
		_ = h.store().Release(ctx, g) // after an error, the grant expires or is released later
		cancel()
	}
}

func (h *holder) randomDuration(low, high time.Duration) time.Duration {
	return low + time.Duration(h.rng.Int64N(int64(high-low)+1))
}

// sleep waits for d, and reports whether the process is still running.
func (h *holder) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-h.process.ctx.Done():
	}
	return h.process.ctx.Err() == nil
}

// awaitResume blocks while the machine is suspended or paused.
func (h *holder) awaitResume() {
	for d := h.process.clock.remainingSuspend(); d > 0; d = h.process.clock.remainingSuspend() {
		time.Sleep(d)
	}
}
