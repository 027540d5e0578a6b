package sqlstore

import (
	"context"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// sealRetryInterval is the time between two writes to a sealed table, each of which the server logs as an error.
const sealRetryInterval = 500 * time.Millisecond

// sealBackoff lets one write at a time find out whether the table is still sealed, and the calls that waited for it share its
// refusal. So a call that begins after Unseal succeeds.
type sealBackoff struct {
	mu      sync.Mutex
	refusal error     // nil unless the table was found sealed
	sentAt  time.Time // of the refused write
	nextTry time.Time
}

// retryWrite is retry for a write to the lease table. attempt reports whether it has changed a row.
func (c *call) retryWrite(ctx context.Context, attempt func(context.Context) (bool, error)) error {
	return c.retry(ctx, effectWrite, func(ctx context.Context) error {
		for began := time.Now(); ; wait.Sleep(ctx, sealRetryInterval/10) {
			refusedAt, refusal := c.seal.takeTurn()
			if refusal == nil {
				break
			}
			if refusedAt.After(began) || ctx.Err() != nil {
				return notSentError{error: refusal}
			}
		}
		sentAt := time.Now()
		changed, err := attempt(ctx)
		c.seal.recordResult(sentAt, changed, err)
		return err
	})
}

// takeTurn returns the latest refusal and when its write was sent, or nil if the caller may send a write now.
func (b *sealBackoff) takeTurn() (sentAt time.Time, refusal error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Now().Before(b.nextTry) {
		return b.sentAt, b.refusal
	}
	b.nextTry = time.Now().Add(sealRetryInterval)
	return b.sentAt, nil
}

func (b *sealBackoff) recordResult(sentAt time.Time, changed bool, err error) {
	sealed := isSealed(err)
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case sealed:
		b.refusal, b.sentAt = err, sentAt
	case changed || err != nil:
		b.refusal = nil
	default: // a write that matches no row passes the seal, and so does not use up the turn
		b.nextTry = time.Time{}
	}
}
