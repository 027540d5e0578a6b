package lease_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

// An unavailable store delays a call for at most MaxWait, however long the TTL is.
func TestRun_MaxWaitBoundsAStoreOutage(t *testing.T) {
	for _, ttl := range []time.Duration{10 * time.Millisecond, ttl, 24 * time.Hour} {
		for _, c := range []struct {
			name    string
			job     lease.Job
			maxWait time.Duration
		}{
			{"no wait", lease.Job{NoWait: true}, 5 * time.Second},
			{"half a second", lease.Job{MaxWait: 500 * time.Millisecond}, 500 * time.Millisecond},
			{"one try in half a second", lease.Job{NoWait: true, MaxWait: 500 * time.Millisecond}, 500 * time.Millisecond},
		} {
			for name, run := range map[string]func(lease.Store, lease.Job) error{
				"Run": func(s lease.Store, j lease.Job) error { return lease.Run(bg, s, j, failIfCalled(t)) },
				"Once": func(s lease.Store, j lease.Job) error {
					_, err := lease.Once(bg, s, j, noon, failIfCalled(t))
					return err
				},
			} {
				t.Run(name+" "+c.name+" "+ttl.String(), func(t *testing.T) {
					inVirtualTime(t, func(t *testing.T, s *faultyStore) {
						s.disconnect()
						s.configure(func() { s.onAcquire = hangCall })
						job := c.job
						job.Name, job.TTL = "x", ttl
						start := time.Now()
						err := run(unreadableStore{s}, job)
						if !errors.Is(err, lease.ErrUnknownOutcome) && !errors.Is(err, lease.ErrUnavailable) {
							t.Errorf("%v, want ErrUnavailable or ErrUnknownOutcome", err)
						}
						if d := time.Since(start); d > c.maxWait {
							t.Errorf("returned after %v, want %v at most", d, c.maxWait)
						}
						time.Sleep(5 * time.Second) // a background release may still run during this time
						if calls := s.totalCalls(); true {
							time.Sleep(time.Hour)
							if n := s.totalCalls() - calls; n != 0 {
								t.Errorf("%d calls after that", n)
							}
						}
					})
				})
			}
		}
	}
}

// unreadableStore is a store whose Get hangs.
type unreadableStore struct{ *faultyStore }

func (unreadableStore) Get(ctx context.Context, _ string) (lease.Record, error) {
	<-ctx.Done()
	return lease.Record{}, errors.Join(lease.ErrUnavailable, context.Cause(ctx))
}

// The store responds after the caller has stopped waiting. The grant is released although Run has
// returned.
// This is case 16 of test/cases.md.
func TestRun_ReleasesALateGrantAfterMaxWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		outageEnd := time.Now().Add(3 * time.Second)
		s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			g, err := call(ctx)
			if !wait.Sleep(ctx, time.Until(outageEnd)) {
				return lease.Grant{}, lease.ErrUnknownOutcome
			}
			return g, err
		}
		job := lease.Job{Name: "x", TTL: 24 * time.Hour, MaxWait: time.Second}
		if err := lease.Run(bg, s, job, failIfCalled(t)); !errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("%v, want ErrUnknownOutcome", err)
		}
		assertHeld(t, s, "x")
		time.Sleep(5 * time.Second)
		assertFree(t, s, "x")
	})
}

// The store fails right after the acquire, so the slot cannot be marked. Once still returns within MaxWait.
func TestOnce_StoreFailsAfterTheAcquire(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		failing := putInterceptor{s, func(func() error) error {
			s.disconnect()
			return lease.ErrUnavailable
		}}
		start := time.Now()
		job := lease.Job{Name: "x", TTL: 24 * time.Hour, MaxWait: time.Minute, ReleaseTimeout: time.Minute}
		didRun, err := lease.Once(bg, failing, job, noon, failIfCalled(t))
		if didRun || !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("%v, %v, want ErrUnavailable", didRun, err)
		}
		if d := time.Since(start); d > time.Minute {
			t.Errorf("returned after %v", d)
		}
		s.clearFaults()
		time.Sleep(time.Minute)
		assertFree(t, s, "x")
	})
}

// The job's context is canceled before the release, so anything that the job left running stops before another
// owner can start, even if the release is slow.
func TestRun_ContextEndsBeforeTheRelease(t *testing.T) {
	for _, end := range []string{"return", "panic"} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			var left context.Context
			s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
				synctest.Wait()
				if left.Err() == nil {
					t.Errorf("%s: released before the job's context was canceled", end)
				}
				return call(ctx)
			}
			defer func() { _ = recover() }()
			_ = lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, _ lease.Grant) error {
				left = ctx
				if end == "panic" {
					panic("boom")
				}
				return nil
			})
		})
	}
}

// One owner calls Run repeatedly on a slow store and gives up at random moments. Requests left over from one call
// never end the lease of the next, and no lease remains at the end (G1, rules 15 and 18).
func TestRun_GivesUpAtRandomMoments(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		rng, mu := rand.New(rand.NewPCG(seed.Get(t), 0)), new(sync.Mutex)
		s.onAcquire = randomLatency(rng, mu, time.Second)
		s.onRenew = s.onAcquire
		s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
			_, err := randomLatency(rng, mu, time.Second)(ctx, func(ctx context.Context) (lease.Grant, error) { return lease.Grant{}, call(ctx) })
			return err
		}
		began, gaveUp := 0, 0
		for range 1000 {
			mu.Lock()
			maxWait, length := time.Duration(1+rng.Int64N(int64(2*time.Second))), time.Duration(rng.Int64N(int64(5*time.Second)))
			mu.Unlock()
			start := time.Now()
			err := lease.Run(bg, s, lease.Job{Name: "x", Owner: "a", TTL: ttl, MaxWait: maxWait}, func(_ context.Context, g lease.Grant) error {
				began++
				time.Sleep(length)
				if r, err := s.Store.Get(bg, "x"); err != nil || r.Token != g.Token {
					t.Errorf("the lease is gone while the job runs: %+v, %v", r, err)
				}
				return g.Check()
			})
			if err != nil {
				gaveUp++
				if d := time.Since(start); d > maxWait {
					t.Errorf("%v after %v, want %v at most", err, d, maxWait)
				}
			}
		}
		if began < 200 || gaveUp < 200 {
			t.Errorf("%d began and %d gave up, too few for a meaningful test", began, gaveUp)
		}
		time.Sleep(5*time.Second + ttl*2)
		assertFree(t, s, "x")
	})
}

// The lease changes hands during a wait in the store's queue, so the only refusal is out of date.
func TestRun_MaxWaitOutlastsTheFirstHolder(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		holdFor(t, s.Store, "x", time.Second)
		go s.Store.AcquireWait(bg, "x", "second", time.Hour)
		synctest.Wait()
		err := lease.Run(bg, s, lease.Job{Name: "x", MaxWait: 10 * time.Minute}, failIfCalled(t))
		const want = `acquire lease "x": waited 10m0s: lease "x" was held by "other" with token 1 when the wait began`
		if held, ok := errors.AsType[*lease.HeldError](err); !ok || held.Owner != "other" || !errors.Is(err, lease.ErrHeld) || err.Error() != want {
			t.Errorf("%v, want a HeldError that says %s", err, want)
		}
	})
}
