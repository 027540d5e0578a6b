package lease_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

// heldSingleton returns a singleton on s through which "a" holds "x" for ttl.
func heldSingleton(t *testing.T, s *faultyStore) lease.SingletonStore {
	single := lease.NewSingleton(s)
	if held, err := single.TryAcquire(bg, "x", "a", ttl); !held {
		t.Fatal(err)
	}
	return single
}

// G4: the caller works until a call returns false.
func TestSingleton_AnExtensionEndsWithTheLease(t *testing.T) {
	for name, extend := range map[string]func(lease.SingletonStore, context.Context, string, string, time.Duration) (bool, error){
		"Renew": lease.SingletonStore.Renew, "TryAcquire": lease.SingletonStore.TryAcquire,
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				began, single := time.Now(), heldSingleton(t, s)
				if held, err := extend(single, bg, "x", "a", time.Second); !held { // does not shorten the lease
					t.Fatal(err)
				}
				time.Sleep(ttl / 3)
				s.configure(func() { s.onAcquire, s.onRenew = hangCall, hangCall })
				time.AfterFunc(time.Second, func() { s.clock.jump(time.Second, 0) }) // a suspend
				held, err := extend(single, bg, "x", "a", time.Hour)
				if want := lease.Shorter(ttl) - time.Second; held || err != nil || time.Since(began) != want {
					t.Errorf("%v, %v after %v, want false without an error after %v", held, err, time.Since(began), want)
				}
			})
		})
	}
}

func TestSingleton_ReportsAnErrorWhileTheLeaseLasts(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		single := heldSingleton(t, s)
		s.configure(func() { s.onRenew = failCall })
		if held, err := single.Renew(bg, "x", "a", ttl); held || !errors.Is(err, errInjected) {
			t.Errorf("%v, %v, want the store's error", held, err)
		}
		time.Sleep(lease.Shorter(ttl))
		if held, err := single.Renew(bg, "x", "a", ttl); held || err != nil {
			t.Errorf("at the deadline: %v, %v, want false without an error", held, err)
		}
	})
}

func TestSingleton_AnotherProcessExtendsTheLease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		first, second := heldSingleton(t, s), lease.NewSingleton(s)
		for _, single := range []lease.SingletonStore{second, first} {
			if held, err := single.Renew(bg, "x", "a", time.Hour); !held {
				t.Fatalf("false, %v, want the lease", err)
			}
			time.Sleep(2 * ttl)
		}
		s.disconnect()
		began := time.Now()
		if held, _ := lease.NewSingleton(s).Renew(bg, "x", "a", ttl); held || time.Since(began) != ttl {
			t.Errorf("after a restart: %v after %v, want false after %v", held, time.Since(began), ttl)
		}
	})
}

// An acquire that extends nothing outlasts an outage.
func TestSingleton_ANewAcquireWaits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		single := heldSingleton(t, s)
		time.Sleep(ttl)
		s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			time.Sleep(time.Minute)
			return call(ctx)
		}
		if held, err := single.TryAcquire(bg, "x", "a", ttl); !held {
			t.Errorf("false, %v, want the lease", err)
		}
	})
}

func TestSingleton_ReleaseGivesUp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		began, single := time.Now(), heldSingleton(t, s)
		s.disconnect()
		ctx, cancel := context.WithTimeout(bg, time.Minute)
		defer cancel()
		if err := single.Release(context.WithoutCancel(ctx), "x", "a"); err == nil || time.Since(began) != 10*time.Second {
			t.Errorf("%v after %v, want an error after 10 s", err, time.Since(began))
		}
		if err := single.Release(ctx, "x", "a"); err == nil || time.Since(began) != time.Minute {
			t.Errorf("%v after %v, want an error at the context's deadline", err, time.Since(began))
		}
	})
}

func TestSingleton_StoreIgnoresItsContext(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		began, single := time.Now(), heldSingleton(t, s)
		s.onRenew = func(_ context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			return hangCall(t.Context(), call)
		}
		s.onRelease = func(context.Context, func(context.Context) error) error { return errOf(hangCall(t.Context(), nil)) }
		if held, err := single.Renew(bg, "x", "a", ttl); held || err != nil || time.Since(began) > ttl {
			t.Errorf("Renew: %v, %v after %v, want false by the end of the lease", held, err, time.Since(began))
		}
		if err := single.Release(bg, "x", "a"); !errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("Release: %v, want ErrUnknownOutcome", err)
		}
	})
}

// A task takes the lease for one period on each tick. Ticks are up to 50 ms late, so some come just before the lease ends.
func TestSingleton_TryAcquireOncePerPeriod(t *testing.T) {
	random := seed.Rand(t)
	for _, period := range []time.Duration{time.Second, time.Minute} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			began, single := time.Now(), lease.NewSingleton(&link{CommonStore: s.Store, oneWay: 20 * time.Millisecond})
			for tick := range time.Duration(200) {
				time.Sleep(time.Until(began.Add(tick*period + random.Duration(50*time.Millisecond))))
				if held, err := single.TryAcquire(bg, "x", "a", period); !held {
					t.Fatalf("tick %d of %v: false, %v, want the lease", tick, period, err)
				}
			}
		})
	}
}

func TestSingleton_ALateTryAcquireEndsSoonAfterTheLease(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		single := heldSingleton(t, s)
		time.Sleep(lease.Shorter(ttl) - 1)
		s.onAcquire = hangCall
		began := time.Now()
		if held, err := single.TryAcquire(bg, "x", "a", ttl); held || err != nil || time.Since(began) != 500*time.Millisecond {
			t.Errorf("%v, %v after %v, want false without an error after 500 ms", held, err, time.Since(began))
		}
	})
}
