package waiting

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// settleTime lets abandoned grants be released, and timers end, before the store is closed.
const settleTime = 3 * time.Second

// Result is what the callers observed.
type Result struct {
	Scenario  string
	Hold      time.Duration // the mean time for which a request needs the lease
	Saturated bool          // one replica alone asks for the whole capacity

	// Served is the number of requests that completed their work, as a share of those that the lock or the permits could
	// serve if they were never free.
	Served float64
	// Waits has the longest wait of each replica: the time for which it had callers waiting until one of them got a grant
	// in time for its work. The wait of a single request would say little, because its limit ends it.
	Waits []time.Duration
	// WorkerWait is the longest wait of a single worker. It is short only if the callers of a replica are served in order.
	WorkerWait time.Duration
}

// run is the state of one execution of a scenario.
type run struct {
	Scenario
	logger          *slog.Logger
	callers         sync.WaitGroup
	served, holders atomic.Int64
	overlapped      atomic.Bool

	mu         sync.Mutex
	workerWait time.Duration
}

// Run executes a scenario. It fails if the store does not start, or if the lease has too many holders. Call it in its own
// testing/synctest bubble.
func Run(s Scenario, logger *slog.Logger) (_ Result, err error) {
	var b testbed
	defer func() { err = errors.Join(err, b.close()) }()
	if err := b.open(context.Background(), s, logger); err != nil {
		return Result{}, err
	}
	return s.applyLoad(b.stores, logger)
}

func (s Scenario) applyLoad(stores []lease.Store, logger *slog.Logger) (Result, error) {
	r := &run{Scenario: s, logger: logger}
	// The run ends by cancellation, because a deadline would limit the workers.
	ctx, cancel := context.WithCancel(context.Background())
	all := make([]replica, replicas)
	for i := range all {
		all[i].store = stores[i]
		for worker := range s.workers[i] {
			r.callers.Go(func() { r.workOnBacklog(ctx, &all[i], s.newRandom(i, 1+worker)) })
		}
		if s.loads[i] > 0 {
			r.callers.Go(func() { r.sendRequests(ctx, &all[i], s.loads[i], s.newRandom(i, 0)) })
		}
	}
	time.Sleep(s.length())
	cancel()
	r.callers.Wait()
	time.Sleep(settleTime)

	result := Result{Scenario: s.String(), Hold: s.hold, Saturated: s.isSaturated(), WorkerWait: r.workerWait}
	result.Served = float64(r.served.Load()) / float64(holdsPerRun*s.slots())
	for i := range all {
		result.Waits = append(result.Waits, all[i].meter.longest)
	}
	if r.overlapped.Load() {
		return result, fmt.Errorf("more than %d callers held the lease at a time", s.slots())
	}
	return result, nil
}

// newRandom returns the random numbers of one source of requests, so that every build gets the same load.
func (s Scenario) newRandom(replica, source int) *rand.Rand {
	return rand.New(rand.NewPCG(s.seed, uint64(1+replica+replicas*source)))
}

func (s Scenario) drawHold(rng *rand.Rand) time.Duration {
	return time.Duration(float64(s.hold) * (1 + s.spread*(2*rng.Float64()-1)))
}

// replica is one process.
type replica struct {
	store lease.Store
	meter waitMeter
}

// sendRequests starts requests at random times until ctx ends. load is their share of the capacity.
func (r *run) sendRequests(ctx context.Context, on *replica, load float64, rng *rand.Rand) {
	meanGap := float64(r.hold) / float64(r.slots()) / load
	for sleep(ctx, time.Duration(rng.ExpFloat64()*meanGap)) == nil {
		hold := r.drawHold(rng)
		r.callers.Go(func() {
			if r.isMaxWait {
				r.call(ctx, on, r.limit, hold)
				return
			}
			ctx, cancel := context.WithTimeout(ctx, r.limit)
			defer cancel()
			r.call(ctx, on, 0, hold)
		})
	}
}

// workOnBacklog makes one call after another until ctx ends.
func (r *run) workOnBacklog(ctx context.Context, on *replica, rng *rand.Rand) {
	for ctx.Err() == nil {
		waited := r.call(ctx, on, 0, r.drawHold(rng))
		r.mu.Lock()
		r.workerWait = max(r.workerWait, waited)
		r.mu.Unlock()
	}
}

// call waits for the lease, holds it, and returns the length of the wait.
func (r *run) call(ctx context.Context, on *replica, maxWait, hold time.Duration) (waited time.Duration) {
	began, endWait, granted := time.Now(), on.meter.beginWait(), false
	job := lease.Job{Name: "contended", Slots: r.permits, MaxWait: maxWait, Logger: r.logger}
	_ = lease.Run(ctx, on.store, job, func(ctx context.Context, _ lease.Grant) error {
		waited, granted = time.Since(began), true
		deadline, isLimited := ctx.Deadline()
		endWait(!isLimited || time.Until(deadline) > hold)
		if r.holders.Add(1) > int64(r.slots()) {
			r.overlapped.Store(true)
		}
		defer r.holders.Add(-1)
		if err := sleep(ctx, hold); err != nil {
			return err
		}
		r.served.Add(1)
		return nil
	})
	if !granted {
		waited = time.Since(began)
		endWait(false)
	}
	return waited
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
