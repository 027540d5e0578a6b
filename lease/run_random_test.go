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
	"github.com/raftlease/raftlease/internal/testkit/goroutines"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

// randomLatency returns an interceptor that delays the request and the response by up to maxDelay each. The call is
// not executed if ctx ends during the first delay, and has an unknown outcome if it ends during the second.
func randomLatency(rng *rand.Rand, mu *sync.Mutex, maxDelay time.Duration) interceptor {
	return func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
		mu.Lock()
		requestDelay, responseDelay := time.Duration(rng.Int64N(int64(maxDelay))), time.Duration(rng.Int64N(int64(maxDelay)))
		mu.Unlock()
		if !wait.Sleep(ctx, requestDelay) {
			return lease.Grant{}, errors.Join(lease.ErrUnavailable, context.Cause(ctx))
		}
		g, err := call(ctx)
		if !wait.Sleep(ctx, responseDelay) {
			return lease.Grant{}, errors.Join(lease.ErrUnknownOutcome, context.Cause(ctx))
		}
		return g, err
	}
}

// Run is canceled 1,000 times at random moments. It never leaves a lease held or a goroutine running, and never calls
// the store after it has returned.
// These are cases 16, 19 and 20 of test/cases.md.
func TestRun_CancelledAtRandomMoments(t *testing.T) {
	rng, mu := rand.New(rand.NewPCG(seed.Get(t), 0)), new(sync.Mutex)
	began, cancelled := 0, 0
	runOnce := func(t *testing.T, s *faultyStore) {
		s.onAcquire = randomLatency(rng, mu, time.Second)
		s.onRenew = s.onAcquire
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		time.AfterFunc(time.Duration(rng.Int64N(int64(2*ttl))), cancel)
		length := time.Duration(rng.Int64N(int64(2 * ttl)))
		var store lease.Store = s
		if rng.IntN(2) == 0 {
			store = polledStore{s}
		}
		err := lease.Run(ctx, store, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, _ lease.Grant) error {
			began++
			if !wait.Sleep(ctx, length) {
				cancelled++
				return ctx.Err()
			}
			return nil
		})
		if (err != nil && !errors.Is(err, context.Canceled)) || errors.Is(err, lease.ErrLost) {
			t.Error(err)
		}
		assertFree(t, s, "x")
		calls := s.totalCalls()
		time.Sleep(10 * ttl)
		if n := s.totalCalls() - calls; n != 0 {
			t.Errorf("%d calls after the end", n)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		for range 1000 {
			withStore(t, runOnce)
		}
	})
	if began < 500 || cancelled < 100 || cancelled > 900 {
		t.Errorf("%d of 1000 began and %d were cancelled, too few for a meaningful test", began, cancelled)
	}
}

// overlapChecker checks that the holders of a lease never work at the same time.
type overlapChecker struct {
	mu          sync.Mutex
	working     map[string]uint64 // tokens of the holders that are working
	lastToken   uint64
	tenureCount int
}

func (o *overlapChecker) enter(t testing.TB, owner string, token uint64) (leave func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.working) > 0 {
		t.Errorf("%s with token %d overlaps with %v (G1, G4)", owner, token, o.working)
	}
	if token <= o.lastToken {
		t.Errorf("%s has token %d after %d (G2)", owner, token, o.lastToken)
	}
	o.working[owner], o.lastToken = token, token
	o.tenureCount++
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.working, owner)
	}
}

// The work of many holders never overlaps, even with slow and failing connections and clocks that jump (G1, G4).
func TestRunLoop_NoOverlap(t *testing.T) {
	for round := range uint64(20) {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			rng, mu := rand.New(rand.NewPCG(seed.Get(t), round)), new(sync.Mutex)
			draw := func(n int) int {
				mu.Lock()
				defer mu.Unlock()
				return rng.IntN(n)
			}
			ctx, cancel := context.WithTimeout(bg, 15*time.Minute)
			defer cancel()
			o := overlapChecker{working: map[string]uint64{}}
			var all sync.WaitGroup
			for i := range 6 {
				p := s.otherProcess()
				owner := string(rune('a' + i))
				all.Go(func() {
					for wait.Sleep(ctx, time.Duration(draw(60))*time.Second) {
						switch draw(5) {
						case 0:
							p.disconnect()
						case 1:
							p.clearFaults()
						case 2:
							fault := randomLatency(rng, mu, ttl)
							p.configure(func() { p.onAcquire, p.onRenew = fault, fault })
						case 3:
							p.clock.jump(time.Duration(draw(20))*time.Second, 0)
						case 4:
							p.clock.jump(0, time.Duration(draw(40)-20)*time.Second)
						}
					}
					p.clearFaults()
				})
				job := lease.Job{Name: "x", Owner: owner, TTL: ttl, ReleaseTimeout: time.Second, Margin: time.Duration(i) * time.Second / 2}
				all.Go(func() {
					err := lease.RunLoop(ctx, p, job, func(ctx context.Context, g lease.Grant) error {
						leave := o.enter(t, owner, g.Token)
						defer leave()
						wait.Sleep(ctx, time.Duration(draw(40))*time.Second)
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
			if o.tenureCount < 5 {
				t.Errorf("%d tenures in a quarter of an hour", o.tenureCount)
			}
			time.Sleep(2 * ttl) // the last release may have failed
			assertFree(t, s, "x")
		})
	}
}

// Each job needs at most one goroutine besides its own. The jobs' renewals are grouped at shared instants, but do not
// all happen at the same instant.
func TestRun_ManyJobs(t *testing.T) {
	const jobs = 200
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		renewals := map[time.Duration]int{}
		start := time.Now()
		s.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			s.mu.Lock()
			renewals[time.Since(start).Truncate(10*time.Millisecond)]++
			s.mu.Unlock()
			return call(ctx)
		}
		var all sync.WaitGroup
		before := goroutines.Count()
		for i := range jobs {
			job := lease.Job{Name: "job " + time.Duration(i).String(), TTL: 15 * time.Second, Events: func(lease.HoldEvent) {}}
			all.Go(func() { _ = lease.Run(ctx, s, job, runUntilCanceled) })
		}
		time.Sleep(20 * time.Second)
		synctest.Wait()
		if n := goroutines.Count() - before; n > 2*jobs+10 {
			t.Errorf("%d goroutines for %d jobs", n, jobs)
		}
		cancel()
		all.Wait()
		total, maxAtOnce := 0, 0
		for _, n := range renewals {
			total += n
			maxAtOnce = max(maxAtOnce, n)
		}
		if maxAtOnce == jobs || len(renewals) > total/15 {
			t.Errorf("%d renewals at %d moments, %d at one", total, len(renewals), maxAtOnce)
		}
	})
}
