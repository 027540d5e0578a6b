package sqlpool

import (
	"context"
	"database/sql"
	"sync"
	"time"
)

// refillTimeout limits a connect in the background, so that one without a response does not prevent the next.
const refillTimeout = 10 * time.Second

// refiller opens an idle connection for calls that have less time than a connect takes, as when the first of two hosts
// is silent. Each of their own connects ends with its caller, so they would fail for ever.
//
// Only an owned pool uses it: a connect without a response could take the last place in a shared pool. An embedded
// database has no host to skip, and its connect can wait for a lock without regard to its context. The zero value is ready to use.
type refiller struct {
	mu      sync.Mutex
	cancel  context.CancelFunc // of the connect in flight, or nil
	closed  bool
	running sync.WaitGroup
}

// start begins a connect, unless one is in flight. The driver must keep its deadlines, because close waits for it.
func (r *refiller) start(db *sql.DB) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.cancel != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), refillTimeout)
	r.cancel = cancel
	r.running.Go(func() {
		defer cancel()
		if c, err := db.Conn(ctx); err == nil { // the callers report their own errors
			_ = c.Close() // returns it to the pool
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.cancel = nil
	})
}

// close ends the connect in flight, and prevents further ones.
func (r *refiller) close() {
	r.mu.Lock()
	r.closed = true
	if r.cancel != nil {
		r.cancel()
	}
	r.mu.Unlock()
	r.running.Wait()
}
