package waiting

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// lockUser handles one request under the lock of job. Its work takes this long unless it is interrupted.
type lockUser func(ctx context.Context, s lease.Store, job lease.Job, work time.Duration) error

func failAtCommit(ctx context.Context, s lease.Store, job lease.Job, work time.Duration) error {
	return lease.Run(ctx, s, job, func(ctx context.Context, _ lease.Grant) error {
		time.Sleep(work)
		return ctx.Err()
	})
}

func rollBackSlowly(ctx context.Context, s lease.Store, job lease.Job, work time.Duration) error {
	return lease.Run(ctx, s, job, func(ctx context.Context, _ lease.Grant) error {
		err := sleep(ctx, work)
		if err != nil {
			time.Sleep(3 * time.Millisecond)
		}
		return err
	})
}

func workUnderHandle(ctx context.Context, s lease.Store, job lease.Job, work time.Duration) error {
	h, err := lease.Lock(ctx, s, job)
	if err != nil {
		return err
	}
	defer h.Unlock()
	return sleep(ctx, work)
}

// hideError is like a middleware, whose function returns nil although the work was interrupted.
func hideError(ctx context.Context, s lease.Store, job lease.Job, work time.Duration) error {
	var workErr error
	err := lease.Run(ctx, s, job, func(ctx context.Context, _ lease.Grant) error {
		workErr = sleep(ctx, work)
		return nil
	})
	return errors.Join(err, workErr)
}

// lastingLoad is a stream of requests that each have a deadline of a second, and about 50 ms of work.
type lastingLoad struct {
	name   string
	factor float64 // of the capacity
	steady bool    // the requests arrive at equal intervals, and not at random
	handle lockUser
}

// percentServed returns the share of the capacity that is served once the queue has filled.
func (l lastingLoad) percentServed(t *testing.T, kind storeKind, job lease.Job) int64 {
	const usualWork, warmUp, window = 50 * time.Millisecond, 200, 300 // the last two are multiples of the first
	var served atomic.Int64
	job.Name, job.Logger = "key", slog.New(slog.DiscardHandler)
	synctest.Test(t, func(t *testing.T) {
		var b testbed
		defer b.close()
		requireNoError(t, b.open(t.Context(), Scenario{store: kind, delay: 500 * time.Microsecond}, job.Logger))
		var requests sync.WaitGroup
		from, rng := time.Now().Add(warmUp*usualWork), rand.New(rand.NewPCG(1, 2))
		to := from.Add(window * usualWork)
		for i := 0; time.Now().Before(to); i++ {
			gap, work := float64(usualWork)/l.factor, time.Duration((0.9+0.2*rng.Float64())*float64(usualWork))
			if !l.steady {
				gap *= rng.ExpFloat64()
			}
			time.Sleep(time.Duration(gap))
			requests.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				err := l.handle(ctx, b.stores[i%len(b.stores)], job, work)
				if err == nil && time.Now().After(from) && time.Now().Before(to) {
					served.Add(1)
				}
			})
		}
		requests.Wait()
		time.Sleep(6 * time.Second) // for the releases in the background
	})
	return 100 * served.Load() / window
}

// A lock keeps serving in an overload, whether or not its callers set MaxWait. With -v, the test prints its figures.
func TestOverload_LockKeepsServing(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: makes thousands of calls")
	}
	for _, load := range []lastingLoad{
		{"Run fails at its commit", 3, false, failAtCommit},
		{"Run rolls back", 1.1, true, rollBackSlowly},
		{"Run hides its error", 2, true, hideError},
		{"Lock", 1.2, true, workUnderHandle},
		{"Lock", 1.5, true, workUnderHandle},
	} {
		for _, c := range []struct {
			kind    storeKind
			maxWait time.Duration
			want    int64
		}{{embedded, 0, 80}, {clients, 0, 80}, {listeningSQL, 0, 70}, {embedded, 600 * time.Millisecond, 90}, {listeningSQL, 600 * time.Millisecond, 75}} {
			t.Run(fmt.Sprint(load.name, " at ", load.factor, "/", c.kind, "/MaxWait ", c.maxWait), func(t *testing.T) {
				got := load.percentServed(t, c.kind, lease.Job{MaxWait: c.maxWait})
				t.Logf("%d%% of the capacity is served", got)
				if got < c.want {
					t.Errorf("want at least %d%%", c.want)
				}
			})
		}
	}
}

func TestOverload_PermitKeepsServing(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: makes thousands of calls")
	}
	for _, load := range []lastingLoad{{"Run fails at its commit", 3, false, failAtCommit}, {"Run rolls back", 1.1, true, rollBackSlowly}, {"Lock", 1.5, true, workUnderHandle}} {
		for _, kind := range []storeKind{embedded, clients} {
			t.Run(fmt.Sprint(load.name, " at ", load.factor, "/", kind), func(t *testing.T) {
				got := load.percentServed(t, kind, lease.Job{Slots: 1})
				t.Logf("%d%% of the capacity is served", got)
				if got < 80 {
					t.Error("want at least 80%")
				}
			})
		}
	}
}

func TestOverload_HistoryShowsCutOffWorkAsInterrupted(t *testing.T) {
	withBusyRig(t, time.Millisecond, func(r *busyRig) {
		ctx, cancel := context.WithTimeout(r.ctx, time.Second)
		defer cancel()
		_ = lease.Run(ctx, r.nodes[1], orderJob(0), func(ctx context.Context, _ lease.Grant) error { <-ctx.Done(); return nil })
		if h, _ := r.nodes[0].History(r.ctx, "order", 0); len(h) != 1 || h[0].Outcome != lease.OutcomeInterrupted {
			r.Errorf("got %+v", h)
		}
	})
}

// No deadline stops the work of this pool, which always fails. In strict order every call gets the lock.
func TestOverload_IsNotSeenInAPoolThatWastesNoGrant(t *testing.T) {
	withBusyRig(t, 500*time.Microsecond, func(r *busyRig) {
		const workers, total = 19, 1000
		var calls, started atomic.Int64
		for i := range workers {
			r.workers.Go(func() {
				for rng := rand.New(rand.NewPCG(uint64(i), 2)); calls.Add(1) <= total; {
					ctx, cancel := context.WithTimeout(r.ctx, time.Second)
					_ = lease.Run(ctx, r.nodes[i%replicas], orderJob(0), func(context.Context, lease.Grant) error {
						started.Add(1)
						time.Sleep(time.Duration((1 + rng.NormFloat64()/20) * float64(50*time.Millisecond)))
						return errors.New("declined")
					})
					cancel()
				}
			})
		}
		r.workers.Wait()
		refused := total - started.Load()
		r.Logf("%d of %d calls never got the lock", refused, total)
		if refused > 15 {
			r.Error("want at most 15")
		}
	})
}
