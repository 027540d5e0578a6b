package lease_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	_ "github.com/raftlease/raftlease/test/bubble"
)

// A store that is away holds up a call for as long as the call says, however long
// the ttl is: a program that asks for half a second has half a second.
func TestRun_StoreIsAwayWhileItWaits(t *testing.T) {
	for _, ttl := range []time.Duration{10 * time.Millisecond, ttl, 24 * time.Hour} {
		for _, c := range []struct {
			name string
			job  lease.Job
			most time.Duration
		}{
			{"no wait", lease.Job{NoWait: true}, 5 * time.Second},
			{"half a second", lease.Job{MaxWait: 500 * time.Millisecond}, 500 * time.Millisecond},
			{"one try in half a second", lease.Job{NoWait: true, MaxWait: 500 * time.Millisecond}, 500 * time.Millisecond},
		} {
			for name, run := range map[string]func(lease.Store, lease.Job) error{
				"Run": func(s lease.Store, j lease.Job) error { return lease.Run(bg, s, j, notCalled(t)) },
				"Once": func(s lease.Store, j lease.Job) error {
					_, err := lease.Once(bg, s, j, noon, notCalled(t))
					return err
				},
			} {
				t.Run(name+" "+c.name+" "+ttl.String(), func(t *testing.T) {
					inBubble(t, func(t *testing.T, s *faulty) {
						s.cut()
						s.sets(func() { s.acquires = hangs })
						job := c.job
						job.Name, job.TTL = "x", ttl
						begun := time.Now()
						err := run(away{s}, job)
						if !errors.Is(err, lease.ErrUnknownOutcome) && !errors.Is(err, lease.ErrUnavailable) {
							t.Errorf("%v, want that the store was away", err)
						}
						if d := time.Since(begun); d > c.most {
							t.Errorf("returned after %v, want %v at most", d, c.most)
						}
						time.Sleep(5 * time.Second) // in which it may still give something back
						if calls := s.calls(); true {
							time.Sleep(time.Hour)
							if n := s.calls() - calls; n != 0 {
								t.Errorf("%d calls after that", n)
							}
						}
					})
				})
			}
		}
	}
}

// away is a store that cannot be read either.
type away struct{ *faulty }

func (away) Get(ctx context.Context, _ string) (lease.Record, error) {
	<-ctx.Done()
	return lease.Record{}, errors.Join(lease.ErrUnavailable, context.Cause(ctx))
}

// Case 16: the store answers when nobody waits for it any more. What it granted is
// given back although Run has returned.
func TestRun_GivesBackAfterMaxWait(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		away := time.Now().Add(3 * time.Second)
		s.acquires = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			g, err := call(ctx)
			if !rests(ctx, time.Until(away)) {
				return lease.Grant{}, lease.ErrUnknownOutcome
			}
			return g, err
		}
		job := lease.Job{Name: "x", TTL: 24 * time.Hour, MaxWait: time.Second}
		if err := lease.Run(bg, s, job, notCalled(t)); !errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("%v, want that the outcome is unknown", err)
		}
		isHeld(t, s, "x")
		time.Sleep(5 * time.Second)
		isFree(t, s, "x")
	})
}

// A store that answers the acquire and nothing after it: the slot cannot be marked,
// and that takes no longer than the call may wait.
func TestOnce_StoreAnswersOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		gone := marking{s, func(func() error) error { s.cut(); return lease.ErrUnavailable }}
		begun := time.Now()
		job := lease.Job{Name: "x", TTL: 24 * time.Hour, MaxWait: time.Minute, ReleaseTimeout: time.Minute}
		did, err := lease.Once(bg, gone, job, noon, notCalled(t))
		if did || !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("%v, %v, want that the store was away", did, err)
		}
		if d := time.Since(begun); d > time.Minute {
			t.Errorf("returned after %v", d)
		}
		s.noCut()
		time.Sleep(time.Minute)
		isFree(t, s, "x")
	})
}

// The context of a job has ended when others may begin: what the job left running
// stops before, also when the release takes its time.
func TestRun_ContextEndsBeforeTheRelease(t *testing.T) {
	for _, end := range []string{"return", "panic"} {
		inBubble(t, func(t *testing.T, s *faulty) {
			var left context.Context
			s.releases = func(ctx context.Context, call func(context.Context) error) error {
				synctest.Wait()
				if left.Err() == nil {
					t.Errorf("%s: released while the context of the job lives", end)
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

// One owner calls again and again at a slow store, and gives up at random moments. What
// one call left behind never ends the lease of the next, and in the end nothing is left
// (G1, rules 15 and 18).
func TestRun_GivesUpAtRandomMoments(t *testing.T) {
	seed := rand.Uint64()
	inBubble(t, func(t *testing.T, s *faulty) {
		rng, mu := rand.New(rand.NewPCG(seed, 0)), new(sync.Mutex)
		s.acquires = slow(rng, mu, time.Second)
		s.renews = s.acquires
		s.releases = func(ctx context.Context, call func(context.Context) error) error {
			_, err := slow(rng, mu, time.Second)(ctx, func(ctx context.Context) (lease.Grant, error) { return lease.Grant{}, call(ctx) })
			return err
		}
		began, gaveUp := 0, 0
		for range 1000 {
			mu.Lock()
			most, length := time.Duration(1+rng.Int64N(int64(2*time.Second))), time.Duration(rng.Int64N(int64(5*time.Second)))
			mu.Unlock()
			begun := time.Now()
			err := lease.Run(bg, s, lease.Job{Name: "x", Owner: "a", TTL: ttl, MaxWait: most}, func(_ context.Context, g lease.Grant) error {
				began++
				time.Sleep(length)
				if r, err := s.Store.Get(bg, "x"); err != nil || r.Token != g.Token {
					t.Errorf("seed %d: the lease is gone while the job runs: %+v, %v", seed, r, err)
				}
				return g.Check()
			})
			if err != nil {
				gaveUp++
				if d := time.Since(begun); d > most {
					t.Errorf("seed %d: %v after %v, want %v at most", seed, err, d, most)
				}
			}
		}
		if began < 200 || gaveUp < 200 {
			t.Errorf("seed %d: %d began and %d gave up, which tests little", seed, began, gaveUp)
		}
		time.Sleep(5*time.Second + ttl*2)
		isFree(t, s, "x")
	})
}
