package fence

import (
	"context"
	"fmt"
	"sync"
)

// lane orders the operations of one lease by their tokens.
type lane struct {
	refCount int // the number of Do calls that use the lane; guarded by Gate.mu

	changed      *sync.Cond                 // its lock guards the fields below
	highestToken uint64                     // the highest token that was passed to enter
	runningToken uint64                     // the token of the running operations
	running      map[context.Context]func() // the function that cancels each running operation
}

func newLane() *lane {
	return &lane{changed: sync.NewCond(&sync.Mutex{}), running: map[context.Context]func(){}}
}

// enter waits until no operation with another token is running, and then registers the caller's operation. The lane
// calls cancel when a higher token arrives.
func (l *lane) enter(ctx context.Context, name string, token uint64, cancel context.CancelCauseFunc) error {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	if token > l.highestToken {
		l.highestToken = token
		for _, stop := range l.running {
			stop()
		}
		l.changed.Broadcast()
	}
	defer context.AfterFunc(ctx, func() {
		l.changed.L.Lock()
		defer l.changed.L.Unlock()
		l.changed.Broadcast()
	})()
	stale := func() error { return &StaleError{Name: name, Token: token, Highest: l.highestToken} }
	for {
		switch {
		case token < l.highestToken:
			return stale()
		case len(l.running) == 0 || l.runningToken == token:
			l.runningToken = token
			l.running[ctx] = func() { cancel(stale()) }
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("wait for operations with lower tokens of lease %q: %w", name, context.Cause(ctx))
		}
		l.changed.Wait()
	}
}

// exit unregisters the operation that entered with ctx.
func (l *lane) exit(ctx context.Context) {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	delete(l.running, ctx)
	if len(l.running) == 0 {
		l.changed.Broadcast()
	}
}
