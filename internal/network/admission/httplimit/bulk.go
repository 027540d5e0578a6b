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
	maxConcurrentPageReads = 4   // concurrent calls of a procedure that can return thousands of records
	maxConcurrentGets      = 128 // concurrent calls of Get, whose record can have 64 KiB
	// maxBatchedRenewals limits the total number of renewals in all RenewMany calls in flight. One batch may take only
	// 1/batchShareDivisor of the free capacity, so large batches leave capacity for small batches.
	maxBatchedRenewals = 1 << 12
	batchShareDivisor  = 4
)

// bulkLimiter limits the calls that can cost a thousand times as much as a renewal. Pacing a connection's reads cannot
// limit these calls: their work starts together after a quorum check, possibly on another member.
type bulkLimiter struct {
	cfg Config
	// Each kind of read has its own semaphore, so that stale reads do not queue behind reads that wait for a leader.
	listSlots, staleListSlots, historySlots, waitersSlots, getSlots chan struct{}
	batchedRenewals                                                 atomic.Int64
}

func newBulkLimiter(cfg Config) *bulkLimiter {
	pages := func() chan struct{} { return make(chan struct{}, maxConcurrentPageReads) }
	return &bulkLimiter{cfg: cfg, listSlots: pages(), staleListSlots: pages(), historySlots: pages(), waitersSlots: pages(), getSlots: make(chan struct{}, maxConcurrentGets)}
}

func (b *bulkLimiter) usage() []Use {
	useOf := func(name string, slots chan struct{}) Use { return Use{"calls of " + name, len(slots), cap(slots)} }
	return []Use{
		useOf("List", b.listSlots), useOf("stale List", b.staleListSlots), useOf("History", b.historySlots), useOf("Waiters", b.waitersSlots), useOf("Get", b.getSlots),
		{"renewals in batches", int(b.batchedRenewals.Load()), maxBatchedRenewals},
	}
}

// semaphoreFor returns the semaphore that limits request, or nil.
func (b *bulkLimiter) semaphoreFor(request any) chan struct{} {
	switch r := request.(type) {
	case *pb.ListRequest:
		if r.Stale {
			return b.staleListSlots
		}
		return b.listSlots
	case *pb.HistoryRequest:
		return b.historySlots
	case *pb.WaitersRequest:
		return b.waitersSlots
	case *pb.GetRequest:
		if !r.Stale {
			return b.getSlots
		}
	}
	return nil
}

// limit is a connect.UnaryInterceptorFunc. It makes large reads wait for a slot. It rejects a batch of renewals that
// exceeds the free capacity, because a waiting batch would occupy an urgent slot.
func (b *bulkLimiter) limit(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		if batch, ok := r.Any().(*pb.RenewManyRequest); ok {
			n := min(len(batch.Renewals), maxBatchedRenewals/batchShareDivisor) // the handler rejects a longer batch as invalid
			if !reserve(&b.batchedRenewals, n, maxBatchedRenewals-n*batchShareDivisor) {
				return nil, b.unavailableError("this member has %d batched renewals in flight: send smaller batches, or use Renew", int(b.batchedRenewals.Load()))
			}
			defer b.batchedRenewals.Add(-int64(n))
		}
		slots := b.semaphoreFor(r.Any())
		if slots == nil {
			return next(ctx, r)
		}
		if b.acquireSlot(ctx, slots) {
			defer func() { <-slots }()
			return next(ctx, r)
		}
		return nil, b.unavailableError("timed out in the queue: this member executes %d such reads at a time, and they may be waiting for a leader", cap(slots))
	}
}

// acquireSlot takes a slot of the semaphore slots, and reports whether it succeeded. It waits until ctx ends or the
// timeout passes. It takes a free slot even if ctx has already ended.
func (b *bulkLimiter) acquireSlot(ctx context.Context, slots chan struct{}) bool {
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

func (b *bulkLimiter) unavailableError(format string, n int) error {
	return b.cfg.Error(&pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNAVAILABLE}, fmt.Sprintf(format, n))
}
