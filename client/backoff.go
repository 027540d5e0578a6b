package client

import (
	"context"
	"math/rand/v2"
	"time"
)

const (
	minBackoff = 10 * time.Millisecond
	maxBackoff = 250 * time.Millisecond
)

// backoff produces the delays between attempts, which grow from minBackoff to maxBackoff. The zero value is ready to
// use.
type backoff struct{ next time.Duration }

// pause waits for the next delay, or until ctx ends. The delay is jittered, so that clients that lost the same member
// do not all reach the next one at once.
func (b *backoff) pause(ctx context.Context) {
	b.next = min(max(b.next, minBackoff), maxBackoff)
	timer := time.NewTimer(b.next/2 + rand.N(b.next/2))
	defer timer.Stop()
	b.next *= 2
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// reset returns to the shortest delay, after a success.
func (b *backoff) reset() { b.next = 0 }
