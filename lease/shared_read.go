package lease

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
)

// sharedReads has each *sharedRead that is in flight, under its testing/synctest bubble, store and topic.
var sharedReads sync.Map

// sharedRead is a read whose result serves all callers that ask for it meanwhile. Thousands of waiters may arrive or
// give up together, and a member refuses calls beyond 4 lists and 128 other reads at a time.
type sharedRead struct {
	deadline time.Time // of its caller
	done     chan struct{}
	finished bool // false if the context of its caller has ended it
	records  []Record
	err      error
}

// shareRead calls read, unless a read of the same store and topic is in flight. In that case it returns the result of
// that read, which may thus be older than this call. store must be comparable. The caller must not modify the records.
//
// A read ends with the context of the caller that has started it. So a caller does not join a read that has less than half of
// its own time left. It starts another, which later callers then join.
func shareRead(ctx context.Context, store any, topic string, read func() ([]Record, error)) ([]Record, error) {
	deadline, isLimited := ctx.Deadline()
	key, own := [3]any{clock.Bubble(), store, topic}, &sharedRead{deadline: deadline, done: make(chan struct{})}
	for {
		entry, inFlight := sharedReads.LoadOrStore(key, own)
		other := entry.(*sharedRead)
		if !inFlight || (isLimited && time.Until(other.deadline) < time.Until(deadline)/2) {
			break
		}
		select {
		case <-other.done:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: the store has not responded: %w", ErrUnavailable, context.Cause(ctx))
		}
		if other.finished {
			return other.records, other.err
		}
	}
	sharedReads.Store(key, own)
	defer close(own.done)
	defer sharedReads.CompareAndDelete(key, own)
	own.records, own.err = read()
	own.finished = own.err == nil || !awaitDueDeadline(ctx)
	return own.records, own.err
}

// listSharer is a store whose concurrent lists of one prefix share a read.
type listSharer struct {
	Store
	Inspector
}

// List implements Inspector.
func (s listSharer) List(ctx context.Context, prefix string) ([]Record, error) {
	return shareRead(ctx, s.Store, prefix, func() ([]Record, error) { return s.Inspector.List(ctx, prefix) })
}
