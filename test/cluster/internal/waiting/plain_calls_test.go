package waiting

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// onRaft runs test on an embedded node and on a client, with the given delay between all hosts.
func onRaft(t *testing.T, delay time.Duration, test func(*testing.T, *testbed)) {
	for _, kind := range []storeKind{embedded, clients} {
		t.Run(string(kind), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var b testbed
				defer b.close()
				requireNoError(t, b.open(t.Context(), Scenario{store: kind, delay: delay}, newLogger()))
				test(t, &b)
			})
		})
	}
}

// A program renews in the background, and stops its work when Renew fails. The cluster loses its majority.
func TestRenew_FailsAtTheDeadlineOfItsGrant(t *testing.T) {
	onRaft(t, time.Millisecond, func(t *testing.T, b *testbed) {
		g, err := b.stores[0].Acquire(t.Context(), "order", "a", lease.DefaultTTL)
		requireNoError(t, err)
		b.opened[1].Close()
		b.opened[2].Close()
		ctx, shutDown := context.WithCancel(t.Context())
		defer time.AfterFunc(time.Minute, shutDown).Stop()
		// The second call has an expired grant.
		for _, deadline := range []time.Time{g.Deadline(), g.Deadline().Add(lease.DefaultTTL)} {
			if _, err := b.stores[0].Renew(ctx, g, lease.DefaultTTL); err == nil || time.Now().After(deadline) {
				t.Errorf("Renew returned %v after its deadline: %v", time.Since(deadline), err)
			}
		}
	})
}

// Renewals share their timers, which may expire up to 0.4% early. A Renew that its context limits must still end with that
// context, and report its cause.
func TestRenew_EndsWithItsContext(t *testing.T) {
	onRaft(t, time.Millisecond, func(t *testing.T, b *testbed) {
		g, err := b.stores[0].Acquire(t.Context(), "order", "a", lease.DefaultTTL)
		requireNoError(t, err)
		b.opened[1].Close()
		b.opened[2].Close()
		time.Sleep(time.Second)
		cause := errors.New("the request took too long")
		var callers sync.WaitGroup
		for i := range 5 {
			time.Sleep(time.Millisecond)
			callers.Go(func() {
				deadline := time.Now().Add(2 * time.Second)
				ctx, cancel := context.WithDeadlineCause(t.Context(), deadline, cause)
				defer cancel()
				_, err := b.stores[0].Renew(ctx, g, lease.DefaultTTL)
				if !errors.Is(err, cause) || ctx.Err() == nil || !time.Now().Equal(deadline) {
					t.Errorf("caller %d returned %v before its deadline: %v", i, time.Until(deadline), err)
				}
			})
		}
		callers.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_, err = b.stores[0].Renew(ctx, g, lease.DefaultTTL)
		early := time.Until(g.Deadline())
		if !errors.Is(err, context.DeadlineExceeded) || early < 0 || early > lease.DefaultTTL/256 {
			t.Errorf("Renew returned %v before the grant's deadline: %v", early, err)
		}
	})
}

func TestRunAll_ReleasesManyNamesAsFastAsTwo(t *testing.T) {
	onRaft(t, 2*time.Millisecond, func(t *testing.T, b *testbed) {
		timeReleases := func(names int) (total time.Duration) {
			for range 5 {
				var returned time.Time
				requireNoError(t, lease.RunAll(t.Context(), b.stores[0], lease.Job{}, lease.Numbered(names), func(context.Context, []lease.Grant) error {
					returned = time.Now()
					return nil
				}))
				total += time.Since(returned)
			}
			return total / 5
		}
		few, many := timeReleases(2), timeReleases(lease.MaxNames)
		t.Logf("2 names take %v, and %d take %v", few, lease.MaxNames, many)
		if many >= 2*few {
			t.Error("want less than twice as long")
		}
	})
}
