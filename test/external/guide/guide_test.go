package guide

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("got error %v, want %v", err, want)
	}
}

func TestSnippets_OnRaftAndSQL(t *testing.T) {
	for name, open := range openers {
		t.Run(name, func(t *testing.T) {
			store, err := open(t)
			check(t, err)
			defer store.Close()
			t.Run("lock per key", func(t *testing.T) { testLockPerKey(t, store) })
			t.Run("two keys", func(t *testing.T) { testTwoKeys(t, store) })
			t.Run("find the leader", func(t *testing.T) { testFindLeader(t, store) })
			if !testing.Short() { // waits for a renewal
				t.Run("lost lease", func(t *testing.T) { testLostLease(t, store) })
			}
			t.Run("three calls", func(t *testing.T) { testThreeCalls(t, store) })
			t.Run("fencing", func(t *testing.T) { testFencing(t, store) })
			t.Run("permits", func(t *testing.T) { testPermits(t, store) })
			records, err := store.List(t.Context(), "")
			if slices.ContainsFunc(records, lease.Record.Held) || err != nil {
				t.Errorf("got leases %v and error %v, want all released", records, err)
			}
		})
	}
}

// Transfers in both directions hold both accounts, and keep their direction.
func testTwoKeys(t *testing.T, store raftlease.LeaseStore) {
	for _, accounts := range [][2]string{{"ann", "shop"}, {"shop", "ann"}} {
		transfer := func(_ context.Context, a, b lease.Grant) error {
			if a.Name != "bank/account/"+accounts[0] || b.Name != "bank/account/"+accounts[1] {
				t.Errorf("transfer %v got the grants of %s and %s", accounts, a.Name, b.Name)
			}
			return errors.Join(a.Check(), b.Check())
		}
		check(t, lockAccountsAtOnce(t.Context(), store, accounts[0], accounts[1], transfer))
	}
}

func testFencing(t *testing.T, store raftlease.LeaseStore) {
	gate, err := openGate(t.TempDir())
	check(t, err)
	var written []uint64
	write := func(ctx context.Context, token uint64) error {
		return writeFenced(ctx, gate, lease.Grant{Name: "orders/poller", Token: token}, func(context.Context) error {
			written = append(written, token)
			return nil
		})
	}
	check(t, poll(t.Context(), store, write))
	check(t, poll(t.Context(), store, write))
	if err := write(t.Context(), written[0]); !errors.Is(err, fence.ErrStale) || len(written) != 2 {
		t.Errorf("the first holder's late write: got error %v and writes %v, want ErrStale", err, written)
	}
}

func testThreeCalls(t *testing.T, store raftlease.LeaseStore) {
	var tokens []uint64
	check(t, importBatches(t.Context(), store, "a", 2, func(ctx context.Context, _ int, token uint64) error {
		tokens = append(tokens, token)
		if err := importBatches(ctx, store, "b", 0, nil); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("a second owner got %v, want ErrHeld", err)
		}
		return nil
	}))
	if len(tokens) != 2 || tokens[0] != tokens[1] {
		t.Errorf("got tokens %v, want two batches under one grant", tokens)
	}
}

func testPermits(t *testing.T, store raftlease.LeaseStore) {
	var held []string
	var load func(context.Context, string) error
	load = func(ctx context.Context, permit string) error {
		held = append(held, permit)
		if len(held) == 3 { // a caller without Slots is not excluded
			return lease.Run(ctx, store, lease.Job{Name: "orders/import", NoWait: true}, func(context.Context, lease.Grant) error { return nil })
		}
		return loadWithPermit(ctx, store, load)
	}
	check(t, loadWithPermit(t.Context(), store, load))
	slices.Sort(held)
	if want := []string{"orders/import/slot/1", "orders/import/slot/2", "orders/import/slot/3"}; !slices.Equal(held, want) {
		t.Errorf("held %q together, want %q", held, want)
	}
}

// cutOffStore grants a lease and then blocks, as a node does that has lost its majority.
type cutOffStore struct {
	raftlease.LeaseStore
	released   lease.Grant
	releasedAt time.Time
}

func (*cutOffStore) Renew(ctx context.Context, _ lease.Grant, _ time.Duration) (lease.Grant, error) {
	<-ctx.Done()
	return lease.Grant{}, lease.ErrUnavailable
}

func (s *cutOffStore) Release(ctx context.Context, g lease.Grant) error {
	s.released, s.releasedAt = g, time.Now()
	<-ctx.Done()
	return lease.ErrUnavailable
}

func TestImportBatches_StopsByTheDeadline(t *testing.T) {
	for name, batch := range map[string]batchFunc{
		"blocked renewal": func(context.Context, int, uint64) error { return nil },
		"blocked work":    func(ctx context.Context, _ int, _ uint64) error { <-ctx.Done(); return ctx.Err() },
	} {
		synctest.Test(t, func(t *testing.T) {
			inner := memstore.New()
			defer inner.Close()
			store, start := &cutOffStore{LeaseStore: inner}, time.Now()
			err := importBatches(t.Context(), store, "a", 2, batch)
			if took := store.releasedAt.Sub(start); err == nil || store.released.Token == 0 || took > store.released.TTL {
				t.Errorf("%s: got error %v, and released %v after %v; want an error, and the grant within its TTL", name, err, store.released, took)
			}
		})
	}
}

// The guide to jobs recommends a nested lock for work on two schedules.
func TestNestedLock_KeepsTwoJobsApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		var started, finished atomic.Int32
		locked := func(ctx context.Context, _ *jobs.Run) error {
			return poll(ctx, store, func(context.Context, uint64) error {
				if started.Add(1) != finished.Load()+1 {
					t.Error("two jobs work at once")
				}
				time.Sleep(time.Minute)
				finished.Add(1)
				return nil
			})
		}
		r := jobs.New(store, jobs.Config{})
		r.Cron("hourly", "5 * * * *", locked)
		r.Cron("daily", "5 0 * * *", locked)
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Minute) // virtual time starts at midnight
		defer stop()
		check(t, r.Run(ctx))
		if got := finished.Load(); got != 2 {
			t.Errorf("%d runs, want one of each job", got)
		}
	})
}
