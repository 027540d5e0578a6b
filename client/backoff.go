package client

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

const (
	minBackoff = 10 * time.Millisecond
	maxBackoff = 250 * time.Millisecond
)

// backoff produces the delays between attempts, which grow from minBackoff to maxBackoff. The zero value is ready to
// use.
type backoff struct{ nextDelay time.Duration }

// pause waits for the next delay, or until ctx ends. The delay is randomized, so that the clients of a failed member do
// not all reach the next member at once.
func (b *backoff) pause(ctx context.Context) {
	b.nextDelay = min(max(b.nextDelay, minBackoff), maxBackoff)
	wait.Sleep(ctx, b.nextDelay/2+rand.N(b.nextDelay/2))
	b.nextDelay *= 2
}

// reset returns to the shortest delay, after a success.
func (b *backoff) reset() { b.nextDelay = 0 }
