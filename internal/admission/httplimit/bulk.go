package httplimit

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

const (
	maxPages = 4   // concurrent calls of a procedure that can return thousands of records
	maxGets  = 128 // concurrent calls of Get, whose record can have 64 KiB
	// maxBatched limits the renewals of all RenewMany calls in flight. A batch may take 1/batchShare
	// of what is free, so large batches leave capacity for small ones.
	maxBatched = 1 << 12
	batchShare = 4
)

// bulkLimiter limits the calls that can cost a thousand times as much as a renewal. Pacing the connection's reads
// cannot limit them: their work starts after a quorum check, for all at once, and possibly on another member.
type bulkLimiter struct {
	cfg Config
	// Semaphores. Reads that need no leader must not queue behind those that wait for one.
	lists, staleLists, histories, waiters, gets chan struct{}
	batched                                     atomic.Int64
}

func newBulkLimiter(cfg Config) *bulkLimiter {
	pages := func() chan struct{} { return make(chan struct{}, maxPages) }
	return &bulkLimiter{cfg: cfg, lists: pages(), staleLists: pages(), histories: pages(), waiters: pages(), gets: make(chan struct{}, maxGets)}
}

func (b *bulkLimiter) use() []Use {
	useOf := func(name string, slots chan struct{}) Use { return Use{"calls of " + name, len(slots), cap(slots)} }
	return []Use{
		useOf("List", b.lists), useOf("stale List", b.staleLists), useOf("History", b.histories), useOf("Waiters", b.waiters), useOf("Get", b.gets),
		{"renewals in batches", int(b.batched.Load()), maxBatched},
	}
}

// semaphoreFor returns the semaphore that limits request, or nil.
func (b *bulkLimiter) semaphoreFor(request any) chan struct{} {
	switch r := request.(type) {
	case *pb.ListRequest:
		if r.Stale {
			return b.staleLists
		}
		return b.lists
	case *pb.HistoryRequest:
		return b.histories
	case *pb.WaitersRequest:
		return b.waiters
	case *pb.GetRequest:
		if !r.Stale {
			return b.gets
		}
	}
	return nil
}

// limit is a connect.UnaryInterceptorFunc. Reads queue. A batch that does not fit is rejected, because
// it would occupy an urgent slot while it queued.
func (b *bulkLimiter) limit(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		if batch, ok := r.Any().(*pb.RenewManyRequest); ok {
			n := min(len(batch.Renewals), maxBatched/batchShare) // the handler rejects a longer batch as invalid
			if !reserve(&b.batched, n, maxBatched-n*batchShare) {
				return nil, b.unavailable("this member has %d batched renewals in flight: send smaller batches, or use Renew", int(b.batched.Load()))
			}
			defer b.batched.Add(-int64(n))
		}
		slots := b.semaphoreFor(r.Any())
		if slots == nil {
			return next(ctx, r)
		}
		if b.acquire(ctx, slots) {
			defer func() { <-slots }()
			return next(ctx, r)
		}
		return nil, b.unavailable("timed out in the queue: this member executes %d such reads at a time, and they may be waiting for a leader", cap(slots))
	}
}

// acquire waits for one of slots until ctx ends or the timeout passes. A free slot always wins.
func (b *bulkLimiter) acquire(ctx context.Context, slots chan struct{}) bool {
	select {
	case slots <- struct{}{}:
		return true
	default:
	}
	select {
	case slots <- struct{}{}:
		return true
	case <-ctx.Done():
	case <-time.After(b.cfg.Timeout):
	}
	return false
}

func (b *bulkLimiter) unavailable(format string, n int) error {
	return b.cfg.Error(&pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNAVAILABLE}, fmt.Sprintf(format, n))
}
