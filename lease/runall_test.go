package lease_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var accounts = []string{"account/1", "account/2", "account/3"}

func TestRunAll(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		other, err := s.Store.Acquire(bg, accounts[1], "other", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		var freed time.Time
		time.AfterFunc(10*time.Minute, func() {
			for _, name := range []string{accounts[0], accounts[2]} {
				assertFree(t, s, name) // RunAll holds none of the leases while it waits
			}
			freed = time.Now()
			if err := s.Store.Release(bg, other); err != nil {
				t.Error(err)
			}
		})
		var rec eventRecorder
		err = lease.RunAll(bg, s, lease.Job{TTL: time.Minute, Poll: time.Hour, Events: rec.add}, accounts, func(ctx context.Context, all []lease.Grant) error {
			if d := time.Since(freed); d > time.Second {
				t.Errorf("began %v after the last name was free", d)
			}
			time.Sleep(10 * time.Minute)
			for i, g := range all {
				if h := assertHeld(t, s, accounts[i]); g.Name != accounts[i] || g.Check() != nil || h.Token != g.Token || h.Owner != all[0].Owner {
					t.Errorf("grant %+v, %v of a lease that is held as %+v", g, g.Check(), h)
				}
			}
			return ctx.Err()
		})
		if err != nil {
			t.Error(err)
		}
		for _, name := range accounts {
			assertFree(t, s, name)
		}
		assertEventKinds(t, &rec, lease.HoldWaiting, lease.HoldAcquired, lease.HoldRenewed, lease.HoldReleased)
	})
}

// watchCounter is a store that counts its open watches.
type watchCounter struct {
	*faultyStore
	open, maxOpen atomic.Int32
}

func (w *watchCounter) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	defer w.open.Add(-1)
	w.maxOpen.Store(max(w.maxOpen.Load(), w.open.Add(1)))
	return w.faultyStore.Watch(ctx, prefix, after, fn)
}

// A member serves only a few hundred watches. RunAll therefore uses a single watch while it waits, on the lease that
// caused the last refusal.
func TestRunAll_WaitsWithOneWatch(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		w, began := &watchCounter{faultyStore: s}, time.Now()
		for i, name := range []string{accounts[1], accounts[0], accounts[2]} {
			other, err := s.Store.Acquire(bg, name, "other", time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(time.Duration(i+1)*time.Minute, func() {
				if err := s.Store.Release(bg, other); err != nil {
					t.Error(err)
				}
			})
		}
		err := lease.RunAll(bg, w, lease.Job{TTL: time.Hour, Poll: time.Hour}, accounts, func(context.Context, []lease.Grant) error {
			if d := time.Since(began) - 3*time.Minute; d > time.Second {
				t.Errorf("began %v after the last name was free", d)
			}
			return nil
		})
		if err != nil || w.maxOpen.Load() != 1 || w.open.Load() != 0 {
			t.Errorf("%v after %d watches at a time, of which %d are still open; want 1 and none", err, w.maxOpen.Load(), w.open.Load())
		}
	})
}

func TestRunAll_EndsWhenAnyIsLost(t *testing.T) {
	for i, name := range accounts {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				time.AfterFunc(time.Minute, func() {
					if _, err := s.Break(bg, name); err != nil {
						t.Error(err)
					}
				})
				err := lease.RunAll(bg, s, lease.Job{TTL: ttl}, accounts, func(ctx context.Context, all []lease.Grant) error {
					<-ctx.Done()
					if l := assertLost(t, context.Cause(ctx), lease.ReasonBroken); l.Name != name {
						t.Errorf("lost %q, want %q", l.Name, name)
					}
					for j, g := range all {
						if (g.Check() == nil) != (j != i) {
							t.Errorf("%s: %v", g.Name, g.Check())
						}
					}
					return ctx.Err()
				})
				if l := assertLost(t, err, lease.ReasonBroken); l.Name != name {
					t.Errorf("lost %q, want %q", l.Name, name)
				}
				for _, name := range accounts {
					assertFree(t, s, name)
				}
			})
		})
	}
}

// Dining philosophers: five callers each need two adjacent forks, and none waits forever.
func TestRunAll_NoDeadlock(t *testing.T) { // G1
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		const philosophers, meals = 5, 20
		var forks [philosophers]atomic.Int32
		var all sync.WaitGroup
		for i := range philosophers {
			all.Go(func() {
				left, right := i, (i+1)%philosophers
				names := []string{fmt.Sprint("fork/", left), fmt.Sprint("fork/", right)}
				for range meals {
					err := lease.RunAll(bg, s.otherProcess(), lease.Job{TTL: ttl}, names, func(context.Context, []lease.Grant) error {
						if forks[left].Add(1) != 1 || forks[right].Add(1) != 1 {
							t.Error("two callers hold one fork")
						}
						time.Sleep(time.Second)
						forks[left].Add(-1)
						forks[right].Add(-1)
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
	})
}

// RunAll releases the grants of an acquire that it abandoned with an unknown outcome (rule 18).
func TestRunAll_ReleasesAfterALostResponse(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			s.configure(func() { s.onAcquire = nil })
			_, _ = call(ctx)
			cancel()
			return lease.Grant{}, lease.ErrUnknownOutcome
		}
		err := lease.RunAll(ctx, s, lease.Job{TTL: time.Hour}, accounts, func(context.Context, []lease.Grant) error {
			t.Error("began")
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%v, want the end of ctx", err)
		}
		synctest.Wait()
		for _, name := range accounts {
			assertFree(t, s, name)
		}
	})
}

func TestRunAll_DisabledAndInvalid(t *testing.T) { // G8
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		tries := 0
		job := lease.Job{Disabled: true, Retry: func(error) time.Duration { return time.Second }}
		err := lease.RunAll(bg, nil, job, accounts, func(_ context.Context, all []lease.Grant) error {
			if len(all) != 3 || all[2].Name != accounts[2] || all[2].Check() != nil {
				t.Errorf("grants %+v", all)
			}
			tries++
			if tries < 3 {
				return errInjected
			}
			return nil
		})
		if err != nil || tries != 3 {
			t.Errorf("disabled: %v after %d tries", err, tries)
		}
		job = lease.Job{}
		never := func(context.Context, []lease.Grant) error {
			t.Error("began")
			return nil
		}
		for _, err := range []error{
			lease.RunAll(bg, s, job, nil, never),
			lease.RunAll(bg, s, job, []string{"a", "a"}, never),
			lease.RunAll(bg, s, job, make([]string, lease.MaxNames+1), never),
			lease.RunAll(bg, polledStore{s}, job, accounts, never),
			lease.RunAll(bg, s, lease.Job{Name: "x"}, accounts, never),
			lease.RunAll(bg, s, lease.Job{Owner: "x"}, accounts, never),
			lease.RunAll(bg, s, lease.Job{Slots: 1}, accounts, never),
			lease.RunAll(bg, s, lease.Job{TTL: time.Hour * 1e5}, accounts, never),
		} {
			if !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("%v, want lease.ErrInvalid", err)
			}
		}
	})
}

// The function has finished under valid leases, so the result is that of Run.
func TestRunAll_StoreFailsAsTheFunctionReturns(t *testing.T) {
	for _, count := range []int{1, 2, lease.MaxNames} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			var events eventRecorder
			began := time.Now()
			err := lease.RunAll(bg, s, lease.Job{TTL: 5 * time.Second, Events: events.add}, lease.Numbered(count), func(ctx context.Context, _ []lease.Grant) error {
				s.disconnect()
				return ctx.Err()
			})
			if took := time.Since(began); err != nil || took > 5*time.Second {
				t.Errorf("%d names: %v after %v, want nil after ReleaseTimeout", count, err, took)
			}
			assertEventKinds(t, &events, lease.HoldAcquired, lease.HoldExpiring)
		})
	}
}

// eventualTable reports the guarantee of a SQL table.
type eventualTable struct{ lease.CommonStore }

func (eventualTable) Guarantee() lease.Guarantee { return lease.Eventual }

// A SQL table without batches gets one release at a time.
func TestRunAll_ReleasesInReverseOrder(t *testing.T) {
	for name, c := range map[string]struct{ releaseTime, atLeast time.Duration }{
		"longer than ReleaseTimeout in all": {releaseTime: 100 * time.Millisecond},
		"after AtLeast":                     {atLeast: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				var released []string
				names, began := lease.Numbered(lease.MaxNames), time.Now()
				job := lease.Job{AtLeast: c.atLeast, Events: func(e lease.HoldEvent) {
					if e.Kind == lease.HoldReleased && time.Since(began) >= c.atLeast {
						released = slices.Insert(released, 0, e.Grant.Name)
					}
				}}
				err := lease.RunAll(bg, &distantStore{CommonStore: eventualTable{s.Store}, delay: c.releaseTime}, job, names, func(context.Context, []lease.Grant) error { return nil })
				if err != nil || !slices.Equal(released, names) {
					t.Errorf("error %v; released, from last to first: %v", err, released)
				}
			})
		})
	}
}

// stuckStore does not respond to the releases of some names.
type stuckStore struct {
	lease.CommonStore
	stuck []string
}

func (s stuckStore) Release(ctx context.Context, g lease.Grant) error {
	if slices.Contains(s.stuck, g.Name) {
		return errOf(hangCall(ctx, nil))
	}
	return s.CommonStore.Release(ctx, g)
}

func TestRunAll_StuckReleasesLeaveNoOtherLease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		names := lease.Numbered(32)
		err := lease.RunAll(bg, stuckStore{eventualTable{s.Store}, names[12:]}, lease.Job{}, names, func(context.Context, []lease.Grant) error { return nil })
		if left, _ := s.List(bg, ""); err != nil || len(left) != 20 {
			t.Errorf("%d leases are still held, want the 20 stuck ones; error: %v", len(left), err)
		}
	})
}

// One connection serves all releases, and takes longer for them than ReleaseTimeout.
func TestRunAll_ReleasesEveryNameThroughASmallPool(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		connection := make(chan struct{}, 1)
		s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
			select {
			case connection <- struct{}{}:
			case <-ctx.Done():
				return lease.ErrUnavailable
			}
			defer func() { <-connection }()
			time.Sleep(600 * time.Millisecond)
			return call(bg)
		}
		err := lease.RunAll(bg, s, lease.Job{TTL: time.Hour}, lease.Numbered(lease.MaxNames), func(context.Context, []lease.Grant) error { return nil })
		if left, _ := s.List(bg, ""); err != nil || len(left) > 0 {
			t.Errorf("%d leases are still held; error: %v", len(left), err)
		}
	})
}

func TestRunAll_ALossEndsTheWaitForAtLeast(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		began := time.Now()
		err := lease.RunAll(bg, s, lease.Job{TTL: ttl, AtLeast: time.Hour}, accounts, func(ctx context.Context, all []lease.Grant) error {
			_, _ = s.Break(bg, accounts[0])
			return runUntilCanceled(ctx, all[0])
		})
		if !errors.Is(err, lease.ErrLost) || time.Since(began) > ttl {
			t.Errorf("%v after %v, want the loss at the next renewal", err, time.Since(began))
		}
	})
}

func TestRunAll_ReleasesTogetherOnlyOnRaft(t *testing.T) {
	type wrapper struct{ lease.CommonStore }
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		const releaseTime = time.Millisecond
		s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
			time.Sleep(releaseTime)
			return call(ctx)
		}
		for store, rounds := range map[lease.Store]time.Duration{s: 2, wrapper{s}: 2, eventualTable{s}: lease.MaxNames} {
			began := time.Now()
			err := lease.RunAll(bg, store, lease.Job{}, lease.Numbered(lease.MaxNames), func(context.Context, []lease.Grant) error { return nil })
			if got := time.Since(began) / releaseTime; err != nil || got != rounds {
				t.Errorf("%T: %d rounds of releases, want %d; error: %v", store, got, rounds, err)
			}
		}
	})
}
