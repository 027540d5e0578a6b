package lease

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/base/renewal"
)

// starterFor returns the Starter that renews the grants of s. If the store has not registered a Starter, starterFor
// returns one whose Start calls s.Renew and blocks. That Starter has no Schedule, so that each renewal runs on the
// goroutine of its own timer and blocks no other job.
func starterFor(s Store) renewal.Starter[Grant] {
	if wrapper, ok := s.(semaphoreStore); ok { // the wrapper does not override Renew
		s = wrapper.Store
	}
	if starter, ok := renewal.For[Grant](s); ok {
		return starter
	}
	return renewal.Starter[Grant]{Start: func(t *async.Task, g Grant, ttl, timeout time.Duration, done func(Grant, error)) {
		growStack(-1)
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		err := t.Enter(async.CancelFunc(func(error) { cancel() }))
		if err != nil {
			cancel()
		}
		done(s.Renew(ctx, g, ttl))
	}}
}

// growStack, called with -1, grows the stack of a new goroutine to 16 kB in one step. The cost of growing a stack
// depends on its number of frames. If the stack grew later, deep inside a store's code, that would cost more than the
// renewal itself.
//
//go:noinline
func growStack(i int) byte {
	if i < 0 {
		return 0
	}
	var frame [9 << 10]byte
	return frame[i]
}
