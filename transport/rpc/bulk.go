package rpc

import (
	"context"
	"fmt"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

const (
	// mostPages is how many answers of one procedure are made at a time, if each may have thousands of
	// records. mostGets is the same for single records, which may have 64 KiB.
	mostPages = 4
	mostGets  = 128
	// While such calls queue, the answers of one procedure have queuedRate bytes a second at most: else
	// the queue would keep all processors busy.
	queuedRate = 20 << 20
	// An element of a list counts as so many bytes more: it is allocated and encoded by itself.
	elementBytes = 256
	// mostBatched bounds the renewals of all RenewMany that are under way. A batch may take one
	// batchShare of what is free, so large ones leave room for small ones.
	mostBatched = 1 << 12
	batchShare  = 4
	// batchPause is the time from one batch to the next, for each renewal of the first: other holders
	// wait behind one batch and not behind all. So a batch waits 0.2 s at most.
	batchPause = 50 * time.Microsecond
)

// bulk bounds the calls that may cost a thousand times as much as a renewal. Pacing does not: their
// work comes after a confirm round, for all of them at once, and perhaps at the leader (G8).
type bulk struct {
	// An element for each call that is under way. Those that work without a leader must not wait
	// behind those that need one.
	lists, staleLists, histories, waiters, gets chan struct{}

	mu        sync.Mutex
	batched   int       // renewals
	nextBatch time.Time // when that may begin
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
			wait, err := b.reserve(n)
			if err != nil {
				return nil, err
			}
			defer b.release(n)
			time.Sleep(wait) // also if the caller has left: else the waits of others would have no bound
		}
		if turns := b.turns(r.Any()); turns != nil {
			return inTurn(ctx, turns, r, next)
		}
		return next(ctx, r)
	}
}

// reserve counts a batch of n renewals if it fits, and returns how long it has to wait.
func (b *bulk) reserve(n int) (wait time.Duration, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.batched+n*batchShare > mostBatched {
		return 0, unavailable(fmt.Sprintf("this member carries out %d renewals of batches already: send fewer at once, or use Renew", b.batched))
	}
	if n == 0 { // it takes no room, so thousands could wait
		return 0, nil
	}
	wait = max(time.Until(b.nextBatch), 0)
	b.batched, b.nextBatch = b.batched+n, time.Now().Add(wait+time.Duration(n)*batchPause)
	return wait, nil
}

// release undoes reserve.
func (b *bulk) release(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.batched -= n
}

// inTurn calls next with one of turns, unless that takes too long. A call that had to wait is paced again,
// and its turn rests after it.
func inTurn(ctx context.Context, turns chan struct{}, r connect.AnyRequest, next connect.UnaryFunc) (res connect.AnyResponse, err error) {
	free := func() { <-turns }
	select {
	case turns <- struct{}{}:
		defer free()
		return next(ctx, r)
	default:
	}
	select {
	case turns <- struct{}{}:
		if p := pacedOf(ctx); p != nil {
			p.Wait()
		}
		size := 0
		if res, err = next(ctx, r); err == nil { // a panic of next comes as an error
			size = weight(res.Any().(proto.Message))
		}
		if rest := time.Duration(size*cap(turns)) * time.Second / queuedRate; rest >= time.Millisecond {
			time.AfterFunc(rest, free)
		} else { // a timer is not that exact
			free()
		}
		return res, err
	case <-ctx.Done():
	case <-time.After(requestTimeout): // ctx may have no deadline
	}
	return nil, unavailable(fmt.Sprintf("the call waited behind others: this member carries out %d such reads at a time, and they may be waiting for a leader", cap(turns)))
}

// weight returns as how many bytes an answer counts.
func weight(answer proto.Message) int {
	n := proto.Size(answer)
	for field, v := range answer.ProtoReflect().Range {
		if field.IsList() {
			n += v.List().Len() * elementBytes
		}
	}
	return n
}

func unavailable(why string) error {
	return Error(&pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNAVAILABLE}, why)
}
