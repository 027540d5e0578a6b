package jobstore

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/base/fastpath"
	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/lease"
)

const (
	// maxRenewals is how many renewals go to the store at once. Those of runs that started together are due together, and would
	// otherwise open all connections of the pool.
	maxRenewals = 2

	// A renewal waits for the others for at most its TTL divided by renewalPatience, because they may hang on dead connections.
	// It then shares a statement, because on a slow server single renewals would fill the pool and starve all other calls.
	renewalPatience = 10
)

// Batching returns a view of store whose concurrent calls share statements, or nil if store cannot do that. Lists stay
// separate, and so do renewals while the server keeps up with them.
// The caller must put at most one value under each grant; see rowdata.WithBatching.
func Batching(store Store) Store {
	table := rowdata.For(store)
	if table == nil || !table.Batches() {
		return nil
	}
	s := &batchingStore{Store: store, renewals: make(chan struct{}, maxRenewals)}
	s.Offer = fastpath.NewOffer(s, batchingTable{table})
	return s
}

type batchingStore struct {
	Store
	fastpath.Offer
	renewals chan struct{} // a semaphore
}

func (s *batchingStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	patience := time.NewTimer(ttl / renewalPatience)
	defer patience.Stop()
	select {
	case s.renewals <- struct{}{}:
		defer func() { <-s.renewals }()
	case <-patience.C:
		ctx = rowdata.WithBatching(ctx)
	case <-ctx.Done():
	}
	return s.Store.Renew(ctx, g, ttl)
}

func (s *batchingStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	return s.Store.Acquire(rowdata.WithBatching(ctx), name, owner, ttl)
}

func (s *batchingStore) Release(ctx context.Context, g lease.Grant) error {
	return s.Store.Release(rowdata.WithBatching(ctx), g)
}

func (s *batchingStore) Get(ctx context.Context, name string) (lease.Record, error) {
	return s.Store.Get(rowdata.WithBatching(ctx), name)
}

func (s *batchingStore) Put(ctx context.Context, g lease.Grant, data []byte) error {
	return s.Store.Put(rowdata.WithBatching(ctx), g, data)
}

type batchingTable struct{ rowdata.Table }

func (t batchingTable) TryUpdate(ctx context.Context, name string, ttl time.Duration, change func([]byte) ([]byte, error)) (bool, error) {
	return t.Table.TryUpdate(rowdata.WithBatching(ctx), name, ttl, change)
}
