package sqlstore

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/rowdata"
	"github.com/raftlease/raftlease/internal/base/sqlpool"
	"github.com/raftlease/raftlease/lease"
)

var errRowLocked = errors.New("another transaction has locked the lease's row, or a row-level security policy hides it from updates")

// tryBatchRead reads the row of name in a batch if it can. Its results are those of tryBatch.
func (c *call) tryBatchRead(ctx context.Context, name string, single func() error) (*batchRequest, error) {
	if c.batcher.read == nil || !rowdata.IsBatching(ctx) {
		return nil, single()
	}
	return c.tryBatch(ctx, c.batcher.read, "", []any{name}, single)
}

// tryBatchWrite executes a write in a batch if it can. Its results are those of tryBatch.
func (c *call) tryBatchWrite(ctx context.Context, text string, args []any, single func() error) (*batchRequest, error) {
	kind := c.batcher.writes[text]
	shares := rowdata.IsBatching(ctx) || c.writeTurn.isTaken()
	if kind == nil || !shares {
		return nil, single()
	}
	if text == c.statements.renew {
		if leave, admitted := c.batcher.admitLoneRenewal(); admitted {
			defer leave()
			return nil, single()
		}
	}
	return c.tryBatch(ctx, kind, text, args, single)
}

// admitLoneRenewal reports whether a renewal should go alone instead of in a batch. If so, the caller must call leave after it.
//
// After a silent failover all idle connections are dead, and batches try so few at a time that the leases would expire first.
// Lone renewals use those connections up. But if commits are only slow, they would fill the pool, because the renewals of one
// tick all see the same idle connections. So they are counted, and leave enough for the batches.
//
// A renewal counts only for batchPatience, so later ones can still fill the pool, and a batch then waits for a slow commit.
// Counting it until it ends would cost leases after a failover.
func (b *batcher) admitLoneRenewal() (leave func(), admitted bool) {
	pool := b.store.db.Stats()
	if b.store.dialect.embedded || pool.Idle <= sqlpool.QuietConnections {
		return nil, false
	}
	needed := b.loneRenewals.Add(1) + maxBatches + maxSlowBatches
	uncount := sync.OnceFunc(func() { b.loneRenewals.Add(-1) })
	if pool.MaxOpenConnections > 0 && needed > int64(pool.MaxOpenConnections) {
		uncount()
		return nil, false
	}
	hanging := time.AfterFunc(batchPatience, uncount) // a renewal on a dead connection must not hold back the next ones
	return func() {
		hanging.Stop()
		uncount()
	}, true
}

// tryBatch executes a statement as part of a batch, and returns the request with its result. If the batch fails, it returns nil
// and the error of single, which must execute the statement alone. ctx must be that of runAttempt, which ends with the attempt.
//
// A batch never waits for a locked row, which would delay its other rows. The call tries again instead, and so it does not
// occupy a connection either. But slow renewals can keep a row locked without a gap, so its holder soon queues for the lock alone.
func (c *call) tryBatch(ctx context.Context, kind *batchKind, text string, args []any, single func() error) (*batchRequest, error) {
	slots := c.batcher.singles
	for delay, began := (backoff{}), time.Now(); ; {
		r, err := c.awaitBatch(ctx, kind, text, args)
		if err != nil {
			return nil, err
		}
		if r.err != nil {
			c.noteFailure(kind.effect, r.err)
			if errors.Is(r.err, lease.ErrClosed) || isSealed(r.err) {
				return nil, r.err
			}
			if errors.As(r.err, new(notSentError)) {
				return nil, r.err // the server refuses connections, and single statements would ask for more
			}
			break
		}
		if !r.locked {
			return r, nil
		}
		if kind.byHolder && time.Since(began) >= batchPatience && len(c.batcher.slow) < maxSlowBatches {
			slots = c.batcher.slow
			break
		}
		if delay.wait(ctx); ctx.Err() != nil {
			return nil, notSentError{error: errRowLocked}
		}
	}
	occupySlot(ctx, slots)
	if ctx.Err() != nil {
		return nil, notSentError{error: ctx.Err()}
	}
	return nil, single()
}

// occupySlot waits for a slot of semaphore, and holds it until ctx ends.
func occupySlot(ctx context.Context, semaphore chan struct{}) {
	select {
	case semaphore <- struct{}{}:
		context.AfterFunc(ctx, func() { <-semaphore })
	case <-ctx.Done():
	}
}

// awaitBatch queues a request, and returns it when its batch has ended. If that batch is overdue, a second request may respond in its place.
func (c *call) awaitBatch(ctx context.Context, kind *batchKind, text string, args []any) (*batchRequest, error) {
	first, second := c.batcher.enqueue(ctx, kind, text, args), new(batchRequest)
	for overdue := first.overdue; ctx.Err() == nil; {
		select {
		case <-first.done:
			return first, nil
		case <-overdue:
			c.noteFailure(kind.effect, errTimeout) // either write may change nothing only because the other has taken effect
			overdue, second = nil, c.batcher.enqueue(ctx, kind, text, args)
			defer c.batcher.withdraw(kind, second)
		case <-second.done:
			if second.err == nil && !second.locked { // a slow commit of the first keeps the row locked
				return second, nil
			}
			second = new(batchRequest)
		case <-ctx.Done():
		}
	}
	err := ctx.Err()
	if err == context.DeadlineExceeded && c.pool.Connecting() { // the driver's error comes too late for this call
		err = c.explainConnectionWait(ctx)
	}
	withdrawn := c.batcher.withdraw(kind, first)
	if withdrawn {
		return nil, notSentError{error: err}
	}
	return nil, err
}
