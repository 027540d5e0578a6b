package guide

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// importedBatches imports as the guide says: it checks the token, and skips a batch that it has.
type importedBatches struct {
	gate    *fence.Gate
	batches []int
}

func (b *importedBatches) importBatch(ctx context.Context, batch int, token uint64) error {
	return b.gate.Do(ctx, "orders/import", token, func(context.Context) error {
		time.Sleep(time.Second)
		if !slices.Contains(b.batches, batch) {
			b.batches = append(b.batches, batch)
		}
		return nil
	})
}

// The holder fails just before or after it writes its second batch, and another replica repeats the import.
func TestThreeCalls_ImportEachBatchOnceThroughAFault(t *testing.T) {
	for _, moment := range []string{"before", "after"} {
		t.Run(moment+" a write", func(t *testing.T) {
			forEachHolderFault(t, func(t *testing.T, c *faultyCluster) {
				ctx, imported := t.Context(), &importedBatches{gate: fence.NewGate(fence.NewMemory())}
				failing := func(ctx context.Context, batch int, token uint64) error {
					if batch > 1 {
						t.Errorf("the former holder goes on with batch %d", batch)
					}
					if batch == 1 && moment == "before" {
						if err := c.strike(ctx); err != nil {
							return err
						}
					}
					err := imported.importBatch(ctx, batch, token)
					if batch == 1 && moment == "after" {
						return errors.Join(err, c.strike(ctx))
					}
					return err
				}
				c.retryAfterFault(func() {
					if importBatches(ctx, c.victim, rand.Text(), 4, failing) == nil {
						t.Error("the former holder reports success")
					}
				}, func() error { return importBatches(ctx, c.healthy, rand.Text(), 4, imported.importBatch) })
				if want := []int{0, 1, 2, 3}; !slices.Equal(imported.batches, want) {
					t.Errorf("imported %v, want %v", imported.batches, want)
				}
			})
		})
	}
}

// The signal that stops a replica also ends the context that it would need for the release.
func TestThreeCalls_ReleaseAtAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		ctx, stop := context.WithCancel(t.Context())
		batches := 0
		err := importBatches(ctx, store, "a", 4, func(context.Context, int, uint64) error {
			batches++
			stop()
			return nil
		})
		if !errors.Is(err, context.Canceled) || batches != 1 {
			t.Errorf("got %v after %d batches, want a stop after the first", err, batches)
		}
		check(t, importBatches(t.Context(), store, "b", 0, nil))
	})
}

// One of three importers fails. Its permit passes to a fourth caller, but only after its context has ended.
func TestPermits_PassOnThroughAFault(t *testing.T) {
	forEachHolderFault(t, func(t *testing.T, c *faultyCluster) {
		var others sync.WaitGroup
		done := make(chan struct{})
		for range 2 {
			others.Go(func() {
				err := loadWithPermit(t.Context(), c.healthy, func(context.Context, string) error { <-done; return nil })
				if err != nil {
					t.Errorf("a healthy importer: %v", err)
				}
			})
			time.Sleep(time.Second)
		}
		var failedCtx context.Context
		var failedPermit string
		c.retryAfterFault(func() {
			_ = loadWithPermit(t.Context(), c.victim, func(ctx context.Context, permit string) error {
				failedCtx, failedPermit = ctx, permit
				return c.strike(ctx)
			})
		}, func() error {
			return loadWithPermit(t.Context(), c.healthy, func(_ context.Context, permit string) error {
				if permit != failedPermit || failedCtx.Err() == nil {
					t.Errorf("got %s while the context of %s has the error %v; want that permit, once its context has ended",
						permit, failedPermit, failedCtx.Err())
				}
				return nil
			})
		})
		close(done)
		others.Wait()
	})
}

// While a deployment raises the limit from three to five, the two versions share their permits.
func TestPermits_TwoVersionsKeepTheLargerLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		var loading atomic.Int32
		load := func() error { loading.Add(1); time.Sleep(time.Minute); return nil }
		raised := lease.Job{Name: "orders/import", Slots: 5, MaxWait: 10 * time.Second}
		var callers sync.WaitGroup
		for range 6 {
			callers.Go(func() { _ = loadWithPermit(t.Context(), store, func(context.Context, string) error { return load() }) })
			callers.Go(func() {
				_ = lease.Run(t.Context(), store, raised, func(context.Context, lease.Grant) error { return load() })
			})
		}
		callers.Wait()
		if n := loading.Load(); n != 5 {
			t.Errorf("%d callers have imported at once, want 5", n)
		}
	})
}
