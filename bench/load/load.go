// Package load is the workload of "raftlease bench" and of bench/compare: each worker
// acquires a name, renews it three times, releases it, and goes on to its next name.
//
// Workers never ask for the same name, so contention is not measured. A worker waits for each
// answer before it asks again: latencies are those of a store under as much load as it takes
// from so many workers, and a pause of the store counts once for each worker.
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

	progressEvery = 250 * time.Millisecond
)

// Config describes a run. Only Progress is optional.
type Config struct {
	// Prefix is the beginning of every name. A number follows it.
	Prefix string
	// Names is how many names are divided among the workers.
	Names int
	// Duration is the time after which no worker begins another name. Every worker
	// completes at least one.
	Duration time.Duration
	// Timeout bounds all calls for one name together.
	Timeout time.Duration
	// Progress gets the result so far four times a second, on the goroutine that called Run.
	Progress func(Result)
}

// Validate reports all faults of a run with so many workers, as a *lease.InvalidError.
func (c Config) Validate(workers int) error {
	var f lease.Faults
	if workers < 1 {
		f.Add("workers", workers, "at least 1")
	}
	if c.Names < workers {
		f.Add("names", c.Names, "at least one for each worker")
	}
	if f.Prefix(c.Prefix); c.Prefix == "" {
		f.Add("prefix", c.Prefix, "a beginning that no other lease has")
	}
	if c.Duration <= 0 {
		f.Add("duration", c.Duration, "more than 0, such as 10s")
	}
	if c.Timeout <= 0 {
		f.Add("timeout", c.Timeout, "more than 0, such as 10s")
	}
	return f.Err()
}

// Result is what a run measured. Calls that returned an error are not counted.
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

// Run runs a worker for each holder. It ends early with the first error of a call, or with the
// cause of ctx, and returns what was measured until then. In every case each worker first
// releases its lease: the end of ctx interrupts no call, whose outcome would then be unknown.
func Run(ctx context.Context, c Config, holders []Holder) (Result, error) {
	if err := c.Validate(len(holders)); err != nil {
		return Result{}, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	r := &run{Config: c, workers: len(holders), began: time.Now()}
	var workers sync.WaitGroup
	defer workers.Wait()
	ended := make(chan error)
	for i, h := range holders {
		workers.Go(func() { ended <- r.work(ctx, h, i) })
	}
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	var first error
	for left := len(holders); left > 0; {
		select {
		case err := <-ended:
			if left--; err != nil && first == nil {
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

// run is what the workers share.
type run struct {
	Config
	workers                 int
	began                   time.Time
	acquire, renew, release histogram
}

func (r *run) work(ctx context.Context, h Holder, worker int) error {
	calls := context.WithoutCancel(ctx)
	for n := worker; ctx.Err() == nil; n += r.workers {
		if n >= r.Names {
			n = worker
		}
		name := r.Prefix + strconv.Itoa(n)
		if err := r.hold(calls, h, name); err != nil {
			return fmt.Errorf("worker %d: %w", worker, err)
		}
		if time.Since(r.began) >= r.Duration {
			break
		}
	}
	return nil
}

// hold makes the calls for one name. They share one timer, to keep the cost of the workload small.
func (r *run) hold(ctx context.Context, h Holder, name string) error {
	timed, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	if err := r.acquire.time(func() error { return h.Acquire(timed, name) }); err != nil {
		return fmt.Errorf("acquire lease %q: %w", name, err)
	}
	for range Renewals {
		if err := r.renew.time(func() error { return h.Renew(timed) }); err != nil {
			last, cancel := context.WithTimeout(ctx, r.Timeout)
			_ = h.Release(last) // or else the lease expires
			cancel()
			return fmt.Errorf("renew lease %q: %w", name, err)
		}
	}
	if err := r.release.time(func() error { return h.Release(timed) }); err != nil {
		return fmt.Errorf("release lease %q: %w", name, err)
	}
	return nil
}

func (r *run) result() Result {
	elapsed := time.Since(r.began)
	res := Result{
		Workers: r.workers, Elapsed: InMilliseconds(elapsed),
		Acquire: r.acquire.latency(), Renew: r.renew.latency(), Release: r.release.latency(),
	}
	res.PerSecond = float64(res.Calls()) / max(elapsed, 1).Seconds()
	return res
}
