package lease_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var gpus = []string{"gpu/1", "gpu/2", "gpu/ü"}

func TestAcquireAny(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var got []lease.Grant
		for i, name := range gpus {
			g, err := lease.AcquireAny(bg, s, gpus, fmt.Sprint("owner ", i), time.Duration(9-i)*time.Second)
			if err != nil || g.Name != name {
				t.Fatalf("got %+v, %v, want %s, the first that is free", g, err, name)
			}
			got = append(got, g)
		}
		_, err := lease.AcquireAny(bg, s, gpus, "late", ttl)
		if h, ok := errors.AsType[*lease.HeldError](err); !ok || h.Name != "gpu/ü" || h.Owner != "owner 2" || h.Token != got[2].Token || h.Remaining <= 0 {
			t.Errorf("all held: %v, want the one that may be free first", err)
		}
		// A retry returns the same grant (G6), even if an earlier name has become free.
		if err := s.Release(bg, got[0]); err != nil {
			t.Fatal(err)
		}
		if g, err := lease.AcquireAny(bg, s, gpus, "owner 1", ttl); err != nil || g.Name != "gpu/2" || g.Token != got[1].Token {
			t.Errorf("again: %+v, %v, want %+v", g, err, got[1])
		}
		assertFree(t, s, "gpu/1")
	})
}

func TestAcquireAny_AnotherOwnerIsFaster(t *testing.T) { // G1
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			_, _ = s.Store.Acquire(ctx, "gpu/1", "faster", ttl)
			return call(ctx)
		}
		if g, err := lease.AcquireAny(bg, s, gpus, "me", ttl); err != nil || g.Name != "gpu/2" {
			t.Errorf("got %+v, %v, want the next one", g, err)
		}
	})
}

func TestAcquireAny_Invalid(t *testing.T) { // G8
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		for _, err := range []error{
			errOf(lease.AcquireAny(bg, s, nil, "me", ttl)),
			errOf(lease.AcquireAny(bg, s, gpus, "", ttl)),
			errOf(lease.AcquireAny(bg, polledStore{s}, gpus, "me", ttl)),
			errOf(lease.AcquireAny(bg, s, []string{""}, "me", ttl)),
			lease.Run(bg, s, lease.Job{Name: "x", Slots: -1}, failIfCalled(t)),
			lease.Run(bg, polledStore{s}, lease.Job{Name: "x", Slots: 2}, failIfCalled(t)),
			lease.Spread(bg, s, lease.Job{Name: "x", Slots: 2}, lease.Shards{Names: gpus}, func(context.Context, string, lease.Grant) error { return nil }),
			errOf(lease.Once(bg, s, lease.Job{Name: "x", Slots: 2}, time.Now(), failIfCalled(t))),
		} {
			if !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("%v, want lease.ErrInvalid", err)
			}
		}
	})
}

func errOf[T any](_ T, err error) error { return err }

// At most three callers run at a time, all three permits stay in use while callers wait, and every caller
// eventually runs.
func TestRun_Slots(t *testing.T) { // G1
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		const callers, slots, work = 12, 3, time.Minute
		var mu sync.Mutex
		at := map[string]int{}
		var all sync.WaitGroup
		began := time.Now()
		for range callers {
			all.Go(func() {
				err := lease.Run(bg, s.otherProcess(), lease.Job{Name: "x", Slots: slots, TTL: ttl}, func(_ context.Context, g lease.Grant) error {
					mu.Lock()
					at[g.Name]++
					if at[g.Name] != 1 || len(at) > slots {
						t.Errorf("holders by lease: %v", at)
					}
					mu.Unlock()
					time.Sleep(work)
					mu.Lock()
					defer mu.Unlock()
					at[g.Name]--
					return g.Check()
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if names := slices.Sorted(maps.Keys(at)); !slices.Equal(names, []string{"x/slot/1", "x/slot/2", "x/slot/3"}) {
			t.Errorf("the leases were %q", names)
		}
		if d := time.Since(began); d > callers/slots*work+time.Second {
			t.Errorf("all were done after %v, want %v: a free permit is taken at once", d, callers/slots*work)
		}
	})
}

// An acquire whose response was lost does not lead to a second permit (G6).
func TestRun_LostResponseTakesOnePermit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		first, err := s.Store.Acquire(bg, "x/slot/1", "other", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			s.configure(func() { s.onAcquire = nil })
			_, _ = call(ctx)
			if err := s.Store.Release(bg, first); err != nil { // a naive retry would now take this permit
				t.Error(err)
			}
			return lease.Grant{}, lease.ErrUnknownOutcome
		}
		err = lease.Run(bg, s, lease.Job{Name: "x", Slots: 2, TTL: ttl}, func(_ context.Context, g lease.Grant) error {
			if g.Name != "x/slot/2" {
				t.Errorf("runs under %q", g.Name)
			}
			assertFree(t, s, "x/slot/1")
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		assertFree(t, s, "x/slot/2")
	})
}

// An acquire that executes late gives the waiting owner a permit. It then takes no second one on offer (G6).
func TestRun_LateAcquireTakesOnePermit(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		holdFor(t, s.Store, "x/slot/1", 2*time.Second)
		s.onAcquire = func(_ context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			s.clearFaults()
			other, _ := s.Store.Acquire(bg, "x/slot/2", "other", ttl)
			time.AfterFunc(time.Second, func() {
				_ = s.Store.Release(bg, other)
				_, _ = call(bg)
			})
			return lease.Grant{}, lease.ErrUnknownOutcome
		}
		err := lease.Run(bg, firstPermitWatcher{s}, lease.Job{Name: "x", Slots: 2, TTL: ttl}, func(context.Context, lease.Grant) error {
			assertFree(t, s, "x/slot/1")
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// firstPermitWatcher misses the events of all permits but the first.
type firstPermitWatcher struct{ *faultyStore }

func (s firstPermitWatcher) Watch(ctx context.Context, prefix string, after uint64, f func(lease.Event) error) error {
	return s.Store.Watch(ctx, prefix+"1", after, f)
}
