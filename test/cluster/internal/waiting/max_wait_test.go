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
func (l lastingLoad) percentServed(t *testing.T, kind storeKind, maxWait time.Duration) int64 {
	const usualWork, warmUp, window = 50 * time.Millisecond, 200, 300 // the last two are multiples of the first
	var served atomic.Int64
	job := lease.Job{Name: "key", MaxWait: maxWait, Logger: slog.New(slog.DiscardHandler)}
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

// MaxWait keeps a lock serving, also under loads that the leader's overload rule misses. With -v, the test also prints
// what a deadline alone achieves, for bench/README.md.
func TestMaxWait_KeepsServingInAnOverload(t *testing.T) {
	for _, load := range []lastingLoad{
		{"Run fails at its commit", 3, false, failAtCommit},
		{"Run rolls back", 1.1, true, rollBackSlowly},
		{"Run hides its error", 2, true, hideError},
		{"Lock", 1.2, true, workUnderHandle},
		{"Lock", 1.5, true, workUnderHandle},
	} {
		for kind, want := range map[storeKind]int64{embedded: 90, listeningSQL: 75} {
			t.Run(fmt.Sprint(load.name, " at ", load.factor, "/", kind), func(t *testing.T) {
				got := load.percentServed(t, kind, 600*time.Millisecond)
				if got < want {
					t.Errorf("%d%% of the capacity is served, want at least %d%%", got, want)
				}
				if testing.Verbose() {
					t.Logf("%d%% with MaxWait, and %d%% without", got, load.percentServed(t, kind, 0))
				}
			})
		}
	}
}
