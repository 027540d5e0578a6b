package jobstore

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/fastpath"
	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/lease"
)

// hangingStore is a store with batches that counts its renewals, and never answers them.
type hangingStore struct {
	Store
	fastpath.Offer
	renewals, shared atomic.Int64
}

type tableWithBatches struct{ rowdata.Table }

func (tableWithBatches) Batches() bool { return true }

func (s *hangingStore) Renew(ctx context.Context, _ lease.Grant, _ time.Duration) (lease.Grant, error) {
	s.renewals.Add(1)
	if rowdata.IsBatching(ctx) {
		s.shared.Add(1)
	}
	<-ctx.Done()
	return lease.Grant{}, ctx.Err()
}

func TestBatching_RenewalsWaitForEachOtherOnlyBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl, count = 15 * time.Second, 10
		store := new(hangingStore)
		store.Offer = fastpath.NewOffer(store, tableWithBatches{})
		view := Batching(store)
		ctx, cancel := context.WithCancel(t.Context())
		var renewals sync.WaitGroup
		defer renewals.Wait()
		defer cancel()
		for range count {
			renewals.Go(func() { _, _ = view.Renew(ctx, lease.Grant{}, ttl) })
		}
		for _, want := range []int64{maxRenewals, count} {
			synctest.Wait()
			if got := store.renewals.Load(); got != want {
				t.Errorf("%d renewals have reached the store, want %d", got, want)
			}
			time.Sleep(ttl / renewalPatience)
		}
		if got := store.shared.Load(); got != count-maxRenewals {
			t.Errorf("%d renewals may share a statement, want the %d that have waited", got, count-maxRenewals)
		}
	})
}
