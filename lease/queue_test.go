package lease_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// distantStore is one replica's connection to a store that must be polled. It counts and delays the requests.
type distantStore struct {
	lease.CommonStore
	delay    time.Duration
	requests atomic.Int64
}

func (s *distantStore) travel() {
	s.requests.Add(1)
	time.Sleep(s.delay)
}

func (s *distantStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	s.travel()
	return s.CommonStore.Acquire(ctx, name, owner, ttl)
}

func (s *distantStore) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	s.travel()
	return s.CommonStore.AcquireAll(ctx, names, owner, ttl)
}

func (s *distantStore) Release(ctx context.Context, g lease.Grant) error {
	s.travel()
	return s.CommonStore.Release(ctx, g)
}

func (s *distantStore) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	s.travel()
	return s.CommonStore.List(ctx, prefix)
}

// watchedStore is a distantStore with watches.
type watchedStore struct{ *distantStore }

func (s watchedStore) Watch(ctx context.Context, prefix string, after uint64, f func(lease.Event) error) error {
	s.travel()
	return s.CommonStore.(lease.Watcher).Watch(ctx, prefix, after, f)
}

func workFor(d time.Duration) func(context.Context, lease.Grant) error {
	return func(context.Context, lease.Grant) error {
		time.Sleep(d)
		return nil
	}
}

// holdFor makes another process hold the named lease for d.
func holdFor(t *testing.T, s *memstore.Store, name string, d time.Duration) {
	t.Helper()
	g, err := s.Acquire(bg, name, "other", 2*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(d, func() { _ = s.Release(bg, g) })
}

// callTogether makes n concurrent calls, which must succeed, and returns how long they took.
func callTogether(t *testing.T, n int, call func(i int) error) time.Duration {
	began := time.Now()
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			if err := call(i); err != nil {
				t.Errorf("caller %d: %v", i, err)
			}
		})
	}
	all.Wait()
	return time.Since(began)
}

// startWaiter starts a caller that waits until the test ends.
func startWaiter(t *testing.T, s lease.Store, job lease.Job) {
	job.Logger = slog.New(slog.DiscardHandler)
	var caller sync.WaitGroup
	t.Cleanup(caller.Wait)
	caller.Go(func() { _ = lease.Run(t.Context(), s, job, workFor(0)) })
	synctest.Wait()
}

// Releases count as requests here.
func TestQueue_RequestsPerGrant(t *testing.T) {
	random := seed.Rand(t)
	const work = 20 * time.Millisecond
	runAll := func(s lease.Store, names ...string) error {
		return lease.RunAll(bg, s, lease.Job{}, names, func(ctx context.Context, g []lease.Grant) error { return workFor(work)(ctx, g[0]) })
	}
	for name, run := range map[string]func(lease.Store) error{
		"permits": func(s lease.Store) error {
			return lease.Run(bg, s, lease.Job{Name: "x", Slots: 5}, workFor(work+random.Duration(work)))
		},
		"two names": func(s lease.Store) error { return runAll(s, "a", "b") },
		"two names in any order": func(s lease.Store) error {
			return runAll(s, [][]string{{"a", "b"}, {"b", "a"}}[random.IntN(2)]...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				const callers = 300
				var replicas [3]distantStore
				for i := range replicas {
					replicas[i].CommonStore, replicas[i].delay = s.Store, time.Millisecond
				}
				took := callTogether(t, callers, func(i int) error { return run(watchedStore{&replicas[i%3]}) })
				perGrant := float64(replicas[0].requests.Load()+replicas[1].requests.Load()+replicas[2].requests.Load()) / callers
				t.Logf("%.1f requests per grant in %v", perGrant, took)
				if perGrant > 15 || took > callers*work*3/2 {
					t.Error("want at most 15, and no wait for a poll")
				}
			})
		})
	}
}

func TestQueue_ServesInOrderOfArrival(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		holdFor(t, s.Store, "x", time.Minute)
		var order []int
		callTogether(t, 20, func(i int) error {
			time.Sleep(time.Duration(i) * time.Second)
			return lease.Run(bg, polledStore{s}, lease.Job{Name: "x"}, func(context.Context, lease.Grant) error {
				order = append(order, i)
				return nil
			})
		})
		if !slices.IsSorted(order) {
			t.Errorf("the callers ran in the order %v", order)
		}
	})
}

func TestQueue_AFreeLockAndNoWaitCostOneRequest(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		store := &distantStore{CommonStore: s.Store, delay: time.Millisecond}
		run := func(job lease.Job) time.Duration {
			return callTogether(t, 1, func(int) error { return lease.Run(bg, store, job, workFor(0)) })
		}
		if took := run(lease.Job{Name: "x"}); took != 2*store.delay {
			t.Errorf("a free lock took %v, want an acquire and a release", took)
		}
		holdFor(t, s.Store, "x", time.Hour)
		startWaiter(t, store, lease.Job{Name: "x", Poll: time.Hour})
		time.Sleep(time.Hour + 1)
		if took := run(lease.Job{Name: "x", Poll: time.Hour, NoWait: true}); took != 2*store.delay {
			t.Errorf("NoWait beside a waiter took %v, want an acquire and a release", took)
		}
	})
}

// The queue has not noticed the release yet.
func TestQueue_ANewCallerFindsAFreeLock(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		job := lease.Job{Name: "x", Poll: time.Hour}
		holdFor(t, s.Store, "x", time.Hour)
		startWaiter(t, polledStore{s}, job)
		time.Sleep(time.Hour + 1)
		if took := callTogether(t, 1, func(int) error { return lease.Run(bg, polledStore{s}, job, workFor(0)) }); took > 10*time.Millisecond {
			t.Errorf("took %v", took)
		}
	})
}

// laggingStore delivers events late, as a follower does.
type laggingStore struct{ *memstore.Store }

func (s laggingStore) Watch(ctx context.Context, prefix string, after uint64, f func(lease.Event) error) error {
	return s.Store.Watch(ctx, prefix, after, func(e lease.Event) error {
		wait.Sleep(ctx, 50*time.Millisecond)
		return f(e)
	})
}

func TestQueue_WorkersInALoopDoNotWaitForTheWatch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithTimeout(bg, time.Second)
		defer cancel()
		var grants atomic.Int64
		callTogether(t, 5, func(int) error {
			for lease.Run(ctx, laggingStore{s.Store}, lease.Job{Name: "x", Slots: 1}, workFor(10*time.Millisecond)) == nil {
				grants.Add(1)
			}
			return nil
		})
		if grants.Load() < 99 {
			t.Errorf("%d grants of 10 ms in a second", grants.Load())
		}
	})
}

func TestQueue_FreePermitsOnADistantStore(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		store := &distantStore{CommonStore: s.Store, delay: 50 * time.Millisecond}
		took := callTogether(t, 100, func(int) error { return lease.Run(bg, store, lease.Job{Name: "x", Slots: 1000}, workFor(0)) })
		if took > 102*store.delay {
			t.Errorf("took %v, want at most one round trip for each caller", took)
		}
	})
}

func TestQueue_TakesReleasedPermitsConcurrently(t *testing.T) {
	const permits = 100
	for _, watched := range []bool{false, true} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			for i := range permits {
				holdFor(t, s.Store, fmt.Sprint("x/slot/", i+1), time.Second)
			}
			distant := &distantStore{CommonStore: s.Store, delay: 50 * time.Millisecond}
			store := map[bool]lease.Store{false: distant, true: watchedStore{distant}}[watched]
			took := callTogether(t, permits, func(int) error {
				return lease.Run(bg, store, lease.Job{Name: "x", Slots: permits}, workFor(time.Second))
			})
			if took > 3*time.Second {
				t.Errorf("watched %v: took %v, want the holders' second, the callers' second and a few round trips", watched, took)
			}
		})
	}
}

// The wait ends in the queue, or during a poll.
func TestQueue_MaxWaitNamesTheHolder(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		holdFor(t, s.Store, "x", time.Hour)
		store := &distantStore{CommonStore: s.Store, delay: 30 * time.Millisecond}
		callTogether(t, 50, func(i int) error {
			time.Sleep(time.Duration(i) * 7 * time.Millisecond)
			var events eventRecorder
			err := lease.Run(bg, store, lease.Job{Name: "x", MaxWait: 100 * time.Millisecond, Events: events.add}, failIfCalled(t))
			waiting, _ := events.first(t, lease.HoldWaiting)
			for _, err := range []error{err, waiting.Err} {
				if held, ok := errors.AsType[*lease.HeldError](err); !ok || held.Owner != "other" {
					return fmt.Errorf("%v, want the holder", err)
				}
			}
			return nil
		})
	})
}

func TestQueue_PassesACallerThatHangs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		job := lease.Job{Name: "x", Poll: time.Second}
		holdFor(t, s.Store, "x", time.Minute)
		startWaiter(t, polledStore{s}, job)
		time.AfterFunc(time.Minute-1, func() {
			s.configure(func() {
				s.onAcquire = func(_ context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
					s.clearFaults()
					return hangCall(t.Context(), call) // ignores the call's timeout
				}
			})
		})
		if took := callTogether(t, 1, func(int) error { return lease.Run(bg, polledStore{s}, job, workFor(0)) }); took > time.Minute+3*job.Poll/2 {
			t.Errorf("took %v, want about one poll after the release", took)
		}
	})
}

func TestQueue_EveryCallerLearnsOfAnOutage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		holdFor(t, s.Store, "x", time.Hour)
		time.AfterFunc(time.Second, s.disconnect)
		callTogether(t, 20, func(int) error {
			job := lease.Job{Name: "x", MaxWait: 10 * time.Second, Logger: slog.New(slog.DiscardHandler)}
			if err := lease.Run(bg, polledStore{s}, job, failIfCalled(t)); !errors.Is(err, lease.ErrUnavailable) {
				return fmt.Errorf("%v, want ErrUnavailable", err)
			}
			return nil
		})
	})
}

func TestQueue_IsNotSharedWithOtherRequests(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		store, nothing := &distantStore{CommonStore: s.Store}, func(context.Context, []lease.Grant) error { return nil }
		holdFor(t, s.Store, "x/slot/1", time.Hour)
		holdFor(t, s.Store, "b", time.Hour)
		go lease.RunAll(t.Context(), store, lease.Job{}, []string{"a", "b"}, nothing)
		startWaiter(t, store, lease.Job{Name: "x", Slots: 1})
		other := memstore.New()
		defer other.Close()
		took := callTogether(t, 1, func(int) error {
			return errors.Join(
				lease.Run(bg, store, lease.Job{Name: "x", Slots: 2}, workFor(0)),
				lease.Run(bg, other, lease.Job{Name: "x", Slots: 1}, workFor(0)),
				lease.Run(bg, store, lease.Job{Name: "x"}, workFor(0)),
				lease.Run(bg, store, lease.Job{Name: "a"}, workFor(0)),
				lease.RunAll(bg, store, lease.Job{}, []string{"a", "c"}, nothing))
		})
		if took != 0 {
			t.Errorf("free leases took %v", took)
		}
	})
}

func TestQueue_StoreIsNotComparable(t *testing.T) {
	type taggedStore struct {
		lease.CommonStore
		tag any
	}
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		for _, tag := range []any{[]string{"a"}, math.NaN()} {
			callTogether(t, 10, func(i int) error {
				return lease.Run(bg, taggedStore{s.Store, tag}, lease.Job{Name: "x", Slots: i % 2}, workFor(time.Second))
			})
		}
	})
}

// refusingStore is a test double whose values are all equal.
type refusingStore struct{ lease.Store }

func (refusingStore) Guarantee() lease.Guarantee { return lease.Exclusive }

func (refusingStore) Acquire(_ context.Context, name, _ string, ttl time.Duration) (lease.Grant, error) {
	return lease.Grant{}, &lease.HeldError{Name: name, Owner: "other", Remaining: ttl}
}

// A channel that crosses from one bubble to another is a fatal error.
func TestQueue_ParallelTestsInVirtualTime(t *testing.T) {
	var tests sync.WaitGroup
	waiting := []chan struct{}{make(chan struct{}), make(chan struct{})}
	for i := range waiting {
		tests.Go(func() {
			t.Run("bubble", func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					startWaiter(t, refusingStore{}, lease.Job{Name: "x"})
					close(waiting[i])
					<-waiting[1-i]
					if err := lease.Run(bg, refusingStore{}, lease.Job{Name: "x", MaxWait: time.Minute}, failIfCalled(t)); !errors.Is(err, lease.ErrHeld) {
						t.Errorf("%v, want ErrHeld", err)
					}
				})
			})
		})
	}
	tests.Wait()
}

// Callers give up at any moment, also with a turn or an offer. A wake-up that is lost with them would cost an hour.
func TestQueue_LosesNoWakeUp(t *testing.T) {
	random := seed.Rand(t)
	for slots := range 10 {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			replicas := []*distantStore{{CommonStore: s.Store, delay: time.Millisecond}, {CommonStore: s.Store, delay: 3 * time.Millisecond}}
			job := lease.Job{Name: "x", Slots: slots%3 + 1, TTL: time.Hour, Poll: time.Hour}
			took := callTogether(t, 60, func(i int) error {
				time.Sleep(random.Duration(20 * time.Millisecond))
				if i%5 == 0 {
					return lease.Run(bg, watchedStore{replicas[i%2]}, job, workFor(time.Millisecond))
				}
				ctx, cancel := context.WithTimeout(bg, random.Duration(100*time.Millisecond))
				defer cancel()
				_ = lease.Run(ctx, watchedStore{replicas[i%2]}, job, workFor(time.Millisecond))
				return nil
			})
			if took > time.Second {
				t.Errorf("%d permits: took %v", job.Slots, took)
			}
		})
	}
}
