package fence

import (
	"context"
	"fmt"
	"sync"
)

// lane puts the acts under one lease into the order of their tokens.
type lane struct {
	users int // guarded by Gate.mu

	changed *sync.Cond                 // its lock guards what follows
	highest uint64                     // that wanted in
	inside  uint64                     // the token of the acts that are in
	stop    map[context.Context]func() // for each act that is in, what ends its context
}

func newLane() *lane {
	return &lane{changed: sync.NewCond(&sync.Mutex{}), stop: map[context.Context]func(){}}
}

// enter waits until only acts with the same token are in, and adds one, whose
// context cancel ends when a larger token comes.
func (l *lane) enter(ctx context.Context, name string, token uint64, cancel context.CancelCauseFunc) error {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	if token > l.highest {
		l.highest = token
		for _, stop := range l.stop {
			stop()
		}
		l.changed.Broadcast()
	}
	defer context.AfterFunc(ctx, func() {
		l.changed.L.Lock()
		defer l.changed.L.Unlock()
		l.changed.Broadcast()
	})()
	stale := func() error { return &StaleError{Name: name, Token: token, Highest: l.highest} }
	for {
		switch {
		case token < l.highest:
			return stale()
		case len(l.stop) == 0 || l.inside == token:
			l.inside = token
			l.stop[ctx] = func() { cancel(stale()) }
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("wait for operations with lower tokens of lease %q: %w", name, context.Cause(ctx))
		}
		l.changed.Wait()
	}
}

// exit takes out the act that entered with ctx.
func (l *lane) exit(ctx context.Context) {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	if delete(l.stop, ctx); len(l.stop) == 0 {
		l.changed.Broadcast()
	}
}
