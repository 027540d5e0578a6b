// Package load is the workload of "raftlease bench" and of bench/compare. Each worker acquires a name, renews it
// three times, releases it, and continues with its next name.
//
// Workers never request the same name, so contention is not measured. The load is a closed loop: a worker waits
// for each response before it sends the next request. The latencies are therefore those of a store that is as
// busy as the workers can keep it, and a pause of the store counts only once for each worker.
package load

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

const (
	// Renewals is how often a lease is renewed before it is released.
	Renewals = 3
	// Names is the usual number of names.
	Names = 10_000
	// MaxWorkers limits the goroutines of a run, and so its memory.
	MaxWorkers = 10_000

	progressInterval = 250 * time.Millisecond
)

// Config describes a run. Only Progress is optional.
type Config struct {
	// Prefix begins every name, and is followed by a number.
	Prefix string
	// Names is how many names are divided among the workers.
	Names int
	// Duration is the length of the run. After it, the workers finish their current name and stop. Every worker
	// completes at least one name.
	Duration time.Duration
	// Timeout limits the total time to acquire, renew and release one name.
	Timeout time.Duration
	// Progress receives the result so far four times a second, on the goroutine that called Run.
	Progress func(Result)
}

// Validate reports all problems of a run with the given number of workers, as a *lease.InvalidError.
func (c Config) Validate(workers int) error {
	var f lease.Faults
	if workers < 1 || workers > MaxWorkers {
		f.Add("workers", workers, fmt.Sprint("1 to ", MaxWorkers))
	}
	if c.Names < workers {
		f.Add("names", c.Names, "at least one for each worker")
	}
	f.Prefix(c.Prefix)
	if c.Prefix == "" {
		f.Add("prefix", c.Prefix, "a prefix that no other lease has")
	}
	if c.Duration <= 0 {
		f.Add("duration", c.Duration, "more than 0, such as 10s")
	}
	if c.Timeout <= 0 {
		f.Add("timeout", c.Timeout, "more than 0, such as 10s")
	}
	return f.Err()
}

// Result holds the measurements of a run. Calls that returned an error are not counted.
type Result struct {
	Workers int          `json:"workers"`
	Elapsed Milliseconds `json:"elapsed"`
	// PerSecond counts the calls of all kinds.
	PerSecond float64 `json:"perSecond"`

	Acquire Latency `json:"acquire"`
	Renew   Latency `json:"renew"`
	Release Latency `json:"release"`
}

// Calls returns the number of calls of all kinds.
func (r Result) Calls() int64 { return r.Acquire.Calls + r.Renew.Calls + r.Release.Calls }

// Run runs one worker for each holder. If a call fails or ctx ends, Run stops early, and returns the measurements so
// far with the call's error or the cause of ctx. Each worker releases its lease before it stops. The end of ctx does
// not interrupt a call, because the call's outcome would then be unknown.
func Run(ctx context.Context, c Config, holders []Holder) (Result, error) {
	if err := c.Validate(len(holders)); err != nil {
		return Result{}, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	r := &runState{Config: c, workers: len(holders), startedAt: time.Now()}
	var workers sync.WaitGroup
	defer workers.Wait()
	ended := make(chan error)
	for i, h := range holders {
		workers.Go(func() { ended <- r.runWorker(ctx, h, i) })
	}
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	var first error
	for left := len(holders); left > 0; {
		select {
		case err := <-ended:
			left--
			if err != nil && first == nil {
				first = err
				stop(err)
			}
		case <-tick.C:
			if c.Progress != nil {
				c.Progress(r.result())
			}
		}
	}
	return r.result(), cmp.Or(first, context.Cause(ctx))
}

// runState is the state that the workers share.
type runState struct {
	Config
	workers                 int
	startedAt               time.Time
	acquire, renew, release histogram
}

func (r *runState) runWorker(ctx context.Context, h Holder, worker int) error {
	calls := context.WithoutCancel(ctx)
	for n := worker; ctx.Err() == nil; n += r.workers {
		if n >= r.Names {
			n = worker
		}
		name := r.Prefix + strconv.Itoa(n)
		if err := r.runCycle(calls, h, name); err != nil {
			return fmt.Errorf("worker %d: %w", worker, err)
		}
		if time.Since(r.startedAt) >= r.Duration {
			break
		}
	}
	return nil
}

// runCycle acquires, renews and releases one name. The calls share one timeout, to keep the workload's own overhead
// small.
func (r *runState) runCycle(ctx context.Context, h Holder, name string) error {
	timed, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	if err := r.acquire.timeCall(func() error { return h.Acquire(timed, name) }); err != nil {
		return fmt.Errorf("acquire lease %q: %w", name, err)
	}
	for range Renewals {
		if err := r.renew.timeCall(func() error { return h.Renew(timed) }); err != nil {
			releaseCtx, cancel := context.WithTimeout(ctx, r.Timeout)
			_ = h.Release(releaseCtx) // if this fails, the lease expires
			cancel()
			return fmt.Errorf("renew lease %q: %w", name, err)
		}
	}
	if err := r.release.timeCall(func() error { return h.Release(timed) }); err != nil {
		return fmt.Errorf("release lease %q: %w", name, err)
	}
	return nil
}

func (r *runState) result() Result {
	elapsed := time.Since(r.startedAt)
	res := Result{
		Workers: r.workers, Elapsed: InMilliseconds(elapsed),
		Acquire: r.acquire.latency(), Renew: r.renew.latency(), Release: r.release.latency(),
	}
	res.PerSecond = float64(res.Calls()) / max(elapsed, 1).Seconds()
	return res
}
