package rpc

import (
	"context"
	"fmt"
	"sync"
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

	mu      sync.Mutex
	batched int // renewals
}

func newBulk() *bulk {
	pages := func() chan struct{} { return make(chan struct{}, mostPages) }
	return &bulk{lists: pages(), staleLists: pages(), histories: pages(), waiters: pages(), gets: make(chan struct{}, mostGets)}
}

func (b *bulk) use() []Use {
	of := func(name string, turns chan struct{}) Use { return Use{name, len(turns), cap(turns)} }
	b.mu.Lock()
	defer b.mu.Unlock()
	return []Use{
		of("calls of List", b.lists), of("calls of stale List", b.staleLists), of("calls of History", b.histories),
		of("calls of Waiters", b.waiters), of("calls of Get", b.gets),
		{"renewals in batches", b.batched, mostBatched},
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

// limit is a connect.UnaryInterceptorFunc. Reads wait. Batches that do not fit are refused: they would wait in the
// places of urgent calls.
func (b *bulk) limit(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		if batch, is := r.Any().(*pb.RenewManyRequest); is {
			n := min(len(batch.Renewals), mostBatched/batchShare) // the handler refuses a longer one as invalid
			if err := b.reserve(n); err != nil {
				return nil, err
			}
			defer b.release(n)
		}
		if turns := b.turns(r.Any()); turns != nil {
			return inTurn(ctx, turns, r, next)
		}
		return next(ctx, r)
	}
}

// reserve counts a batch of n renewals if it fits.
func (b *bulk) reserve(n int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.batched+n*batchShare > mostBatched {
		return unavailable(fmt.Sprintf("this member carries out %d renewals of batches already: send fewer at once, or use Renew", b.batched))
	}
	b.batched += n
	return nil
}

// release undoes reserve.
func (b *bulk) release(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.batched -= n
}

// inTurn calls next with one of turns, unless that takes too long.
func inTurn(ctx context.Context, turns chan struct{}, r connect.AnyRequest, next connect.UnaryFunc) (connect.AnyResponse, error) {
	select {
	case turns <- struct{}{}:
		defer func() { <-turns }()
		return next(ctx, r)
	case <-ctx.Done():
	case <-time.After(requestTimeout): // ctx may have no deadline
	}
	return nil, unavailable(fmt.Sprintf("the call waited behind others: this member carries out %d such reads at a time, and they may be waiting for a leader", cap(turns)))
}

func unavailable(why string) error {
	return Error(&pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNAVAILABLE}, why)
}
