package rpc

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

const (
	// mostPages is how many answers of one procedure are made at a time, if each may have thousands of
	// records. mostGets is the same for single records, which may have 64 KiB.
	mostPages = 4
	mostGets  = 128
	// mostBatched bounds the renewals of all RenewMany that are under way. A batch may take one
	// batchShare of what is free, so large ones leave room for small ones.
	mostBatched = 1 << 12
	batchShare  = 4
)

// bulk bounds the calls that may cost a thousand times as much as a renewal. Pacing does not: their
// work comes after a confirm round, for all of them at once, and perhaps at the leader (G8).
type bulk struct {
	// An element for each call that is under way. Those that work without a leader must not wait
	// behind those that need one.
	lists, staleLists, histories, waiters, gets chan struct{}

	batched atomic.Int64
}

func newBulk() *bulk {
	pages := func() chan struct{} { return make(chan struct{}, mostPages) }
	return &bulk{lists: pages(), staleLists: pages(), histories: pages(), waiters: pages(), gets: make(chan struct{}, mostGets)}
}

func (b *bulk) use() []Use {
	of := func(name string, turns chan struct{}) Use { return Use{name, len(turns), cap(turns)} }
	return []Use{
		of("calls of List", b.lists), of("calls of stale List", b.staleLists), of("calls of History", b.histories),
		of("calls of Waiters", b.waiters), of("calls of Get", b.gets),
		{"renewals in batches", min(int(b.batched.Load()), mostBatched), mostBatched}, // a refused batch counts for a moment
	}
}

// turns returns the places for which request has to wait; nil for none.
func (b *bulk) turns(request any) chan struct{} {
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

// limit is a connect.UnaryInterceptorFunc. Reads wait. Batches are refused: they would wait in the
// places of urgent calls.
func (b *bulk) limit(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		if batch, is := r.Any().(*pb.RenewManyRequest); is {
			n := int64(min(len(batch.Renewals), mostBatched/batchShare)) // the handler refuses a longer one as invalid
			if used, ok := b.reserve(n); !ok {
				return nil, unavailable(fmt.Sprintf("this member carries out %d renewals of batches already: send fewer at once, or use Renew", used))
			}
			defer b.batched.Add(-n)
		}
		if turns := b.turns(r.Any()); turns != nil {
			if !takeTurn(ctx, turns) {
				return nil, unavailable(fmt.Sprintf("the call waited behind others: this member carries out %d such reads at a time, and they may be waiting for a leader", cap(turns)))
			}
			defer func() { <-turns }()
		}
		return next(ctx, r)
	}
}

// reserve counts a batch of n renewals if it fits, and returns how many were counted before.
func (b *bulk) reserve(n int64) (used int64, ok bool) {
	for {
		used = b.batched.Load()
		if ok = used+n*batchShare <= mostBatched; !ok || b.batched.CompareAndSwap(used, used+n) {
			return used, ok
		}
	}
}

// takeTurn takes one of turns, unless that takes too long. A call that had to wait is paced again: else the
// queue would keep all processors busy.
func takeTurn(ctx context.Context, turns chan<- struct{}) bool {
	select {
	case turns <- struct{}{}:
		return true
	default:
	}
	select {
	case turns <- struct{}{}:
		if p := pacedOf(ctx); p != nil {
			p.Wait()
		}
		return true
	case <-ctx.Done():
	case <-time.After(requestTimeout): // ctx may have no deadline
	}
	return false
}

func unavailable(why string) error {
	return Error(&pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNAVAILABLE}, why)
}
