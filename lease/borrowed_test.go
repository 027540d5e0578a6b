package lease_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"
	"unsafe"

	"github.com/raftlease/raftlease/internal/testkit/borrow"
	"github.com/raftlease/raftlease/lease"
)

// echoingStore puts its caller's own strings into a grant, so that no copy by the store hides a missing one.
type echoingStore struct{ lease.ReadableStore }

func (s echoingStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	g, err := s.ReadableStore.Acquire(ctx, name, owner, ttl)
	g.Name, g.Owner = name, owner
	return g, err
}

func TestLock_KeepsNoBorrowedString(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var request borrow.Buffer
		h, err := lease.Lock(bg, echoingStore{s}, lease.Job{Name: request.String("order"), Owner: request.String("me"), TTL: ttl})
		if err != nil {
			t.Fatal(err)
		}
		request.Reuse()
		time.Sleep(2 * ttl)
		if g, held := h.Grant(), assertHeld(t, s, "order"); g.Name != "order" || g.Owner != held.Owner || g.Owner[:3] != "me/" {
			t.Errorf("the handle has lease %q for owner %q", g.Name, g.Owner)
		}
		assertUnlocks(t, h)
		assertFree(t, s, "order")
	})
}

// The wait queue outlives the caller that has created it.
func TestRun_QueueKeepsNoBorrowedName(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var requests sync.WaitGroup
		defer requests.Wait()
		var served []int
		for i := range 8 {
			requests.Go(func() {
				var request borrow.Buffer
				defer request.Reuse()
				err := lease.Run(bg, echoingStore{s}, lease.Job{Name: request.String("order")}, func(context.Context, lease.Grant) error {
					if len(served) != i {
						t.Errorf("request %d is served after %v", i, served)
					}
					served = append(served, i)
					time.Sleep(time.Second)
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
			time.Sleep(450 * time.Millisecond)
		}
	})
}

// The release of unused grants goes on after RunAll has returned.
func TestRunAll_KeepsNoBorrowedNames(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		loseFirstResponse(s, 0, time.Second)
		var request borrow.Buffer
		names := []string{request.String("from"), request.String("to")}
		err := lease.RunAll(bg, s, lease.Job{MaxWait: time.Second}, names, func(context.Context, []lease.Grant) error { return nil })
		if !errors.Is(err, lease.ErrUnknownOutcome) {
			t.Errorf("error %v, want ErrUnknownOutcome", err)
		}
		request.Reuse()
		names[0] = "other"
		time.Sleep(5 * time.Second)
		assertFree(t, s, "from")
		assertFree(t, s, "to")
	})
}

func TestAcquireAny_ReturnsNoBorrowedString(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var request borrow.Buffer
		names := []string{request.String("gpu")}
		g, err := lease.AcquireAny(bg, echoingStore{s}, names, request.String("me"), ttl)
		_, refusal := lease.AcquireAny(bg, echoingStore{s}, names, "other", ttl)
		request.Reuse()
		if err != nil || g.Name != "gpu" || g.Owner != "me" {
			t.Errorf("lease %q for owner %q; error: %v", g.Name, g.Owner, err)
		}
		if held, ok := errors.AsType[*lease.HeldError](refusal); !ok || held.Name != "gpu" {
			t.Errorf("error %v, want a refusal of gpu", refusal)
		}
	})
}

// G4: a singleton still knows when its lease ends, after the strings of the acquire and of a renewal were reused.
func TestSingleton_KnownGrantKeepsNoBorrowedString(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		single := lease.NewSingleton(echoingStore{s})
		for _, call := range []func(context.Context, string, string, time.Duration) (bool, error){single.TryAcquire, single.Renew} {
			var request borrow.Buffer
			if held, err := call(bg, request.String("order"), request.String("me"), ttl); !held {
				t.Fatalf("not held; error: %v", err)
			}
			request.Reuse()
		}
		s.disconnect()
		began := time.Now()
		if held, err := single.Renew(bg, "order", "me", time.Hour); held || err != nil || time.Since(began) > ttl {
			t.Errorf("%v, %v after %v, want false within the TTL", held, err, time.Since(began))
		}
	})
}

// G1: a release with an unknown outcome is completed before the next acquire, although its strings were reused.
func TestSingleton_PendingReleaseKeepsNoBorrowedString(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		first, err := s.Acquire(bg, "order", "me", ttl)
		if err != nil {
			t.Fatal(err)
		}
		s.onRelease = func(context.Context, func(context.Context) error) error { return lease.ErrUnknownOutcome }
		var request borrow.Buffer
		single := lease.NewSingleton(s)
		_ = single.Release(bg, request.String("order"), request.String("me"))
		request.Reuse()
		s.clearFaults()
		if held, err := single.TryAcquire(bg, "order", "me", ttl); !held || assertHeld(t, s, "order").Token == first.Token {
			t.Errorf("%v, %v, want a grant with a new token", held, err)
		}
	})
}

// renewalRecorder remembers the latest grant that it was asked to renew.
type renewalRecorder struct {
	echoingStore
	renewed lease.Grant
}

func (s *renewalRecorder) Renew(_ context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	s.renewed = g
	return lease.NewAnchor().Grant(g.Name, g.Owner, g.Token, ttl, 0), nil
}

func TestSingleton_RenewalCopiesNoString(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		store := &renewalRecorder{echoingStore: echoingStore{s}}
		single := lease.NewSingleton(store)
		_, _ = single.TryAcquire(bg, "order", "me", ttl)
		renew := func() [2]*byte {
			if held, err := single.Renew(bg, "order", "me", ttl); !held {
				t.Fatalf("not held; error: %v", err)
			}
			return [2]*byte{unsafe.StringData(store.renewed.Name), unsafe.StringData(store.renewed.Owner)}
		}
		if first, second := renew(), renew(); first != second {
			t.Error("each renewal has its own copy of the name or the owner")
		}
	})
}
