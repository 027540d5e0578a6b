package sqlstore

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// Listener is a function that receives PostgreSQL notifications with the application's driver; see
// [Config.Listen]. It must run LISTEN on a dedicated connection, quoting the channel name. It calls
// notify with "" once it is listening, and then with the payload of each notification. It returns
// when ctx ends or the connection fails; after a failure, the store calls it again with a delay.
//
// The connection must bypass a transaction pooler such as PgBouncer. Otherwise LISTEN stays active
// on a server connection that other clients share.
type Listener func(ctx context.Context, channel string, notify func(payload string)) error

var _ lease.Notifier = (*Store)(nil)

// Released implements [lease.Notifier]. It is plumbing that waiting jobs call. Without
// [Config.Listen], hint is nil.
func (s *Store) Released(name string) (hint <-chan struct{}, stop func()) {
	if s.config.Listen == nil {
		return nil, func() {}
	}
	return s.ears.add(name)
}

// channelLen is the longest name of a channel that PostgreSQL keeps, in bytes.
const channelLen = 63

// listenPause is the shortest time until a connection that broke is made anew. Who
// waits polls meanwhile.
const listenPause = 2 * time.Second

// channel is where releases of the leases in a table are told.
func channel(table string) string {
	if len(table) <= channelLen {
		return table
	}
	sum := sha256.Sum256([]byte(table))
	return "raftlease_" + hex.EncodeToString(sum[:16])
}

// ears has those who wait for a name, and one connection that listens for all of
// them, which exists while anybody waits. Nothing depends on it but how soon they
// ask again: who waits also asks now and then.
type ears struct {
	listen  Listener
	channel string

	mu        sync.Mutex
	waiting   map[string][]chan struct{} // by name, in the order they came; capacity 1
	listening bool
	closed    bool
	cancel    context.CancelFunc // of the listener; nil when there is none
	ended     chan struct{}      // closed when the last listener has returned; nil before the first
}

// add begins to wait. Whoever comes while the connection listens is told to ask
// once more, since the name may have become free in between; the others are told
// when it does.
func (e *ears) add(name string) (hint <-chan struct{}, stop func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	w := make(chan struct{}, 1)
	e.waiting[name] = append(e.waiting[name], w)
	if e.listening || e.closed {
		w <- struct{}{}
	}
	if e.cancel == nil && !e.closed {
		ctx, cancel := context.WithCancel(context.Background())
		last, ended := e.ended, make(chan struct{})
		e.cancel, e.ended = cancel, ended
		go func() {
			defer close(ended)
			if last != nil {
				<-last // it may still be closing its connection
			}
			e.run(ctx)
		}()
	}
	return w, sync.OnceFunc(func() { e.remove(name, w) })
}

// remove does not wait until the connection is closed: who has waited has a job
// to begin.
func (e *ears) remove(name string, w chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	left := slices.DeleteFunc(e.waiting[name], func(o chan struct{}) bool { return o == w })
	e.waiting[name] = left
	if len(left) == 0 {
		delete(e.waiting, name)
	} else if len(w) > 0 {
		hintTo(left[0]) // w did not make use of it
	}
	if len(e.waiting) == 0 && e.cancel != nil {
		e.cancel()
		e.cancel, e.listening = nil, false
	}
}

// close wakes all waiters, so that they find the store closed, and waits for the listener.
func (e *ears) close() {
	e.mu.Lock()
	e.closed = true
	if e.cancel != nil {
		e.cancel()
	}
	e.hintAll()
	ended := e.ended
	e.mu.Unlock()
	if ended != nil {
		<-ended
	}
}

// run listens until ctx ends. The error of a listener changes nothing.
func (e *ears) run(ctx context.Context) {
	for ctx.Err() == nil {
		_ = e.listen(ctx, e.channel, func(payload string) { e.notified(ctx, payload) })
		e.mu.Lock()
		if ctx.Err() == nil { // else another one may be listening
			e.listening = false
		}
		e.mu.Unlock()
		sleep(ctx, listenPause+rand.N(listenPause))
	}
}

// notified hints at a name. Only the first who waits for it here hears of that:
// the name goes to one of them, and the others would ask for nothing. So a release
// is followed by as many questions as there are processes that wait, each a read
// that locks nothing; those who still find the name free meet at its row, for a
// statement that changes nothing. Pauses by chance between the processes would
// save a part of that and cost the one who waits alone, as is usual, more than
// the release takes. "" hints at all names, to all.
func (e *ears) notified(ctx context.Context, name string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case ctx.Err() != nil: // another listener may be at work
	case name != "":
		if ws := e.waiting[name]; len(ws) > 0 {
			hintTo(ws[0])
		}
	default:
		e.listening = true
		e.hintAll()
	}
}

// hintAll wakes every waiter. e.mu is held.
func (e *ears) hintAll() {
	for _, ws := range e.waiting {
		for _, w := range ws {
			hintTo(w)
		}
	}
}

func hintTo(w chan struct{}) {
	select {
	case w <- struct{}{}:
	default: // it is about to ask
	}
}
