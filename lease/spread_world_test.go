package lease_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// roundTrip is what a call of the store takes.
const roundTrip = 2 * time.Millisecond

// world has the store of a Spread and judges what its replicas do.
type world struct {
	store  *memstore.Store
	listed bool // the store can only be listed
	ttl    time.Duration
	lag    time.Duration // replicas added from now on get events only this often, as on a follower
	away   atomic.Bool
	calls  atomic.Int64
	names  []string
	all    []*member

	mu      sync.Mutex
	work    map[string]map[*member]lease.Grant
	idle    map[string]time.Time // shards that nobody works on, since when
	moves   int                  // grants under which work began, but for the poison
	last    time.Time            // of the last of them
	longest time.Duration        // gap
	doubles int                  // work that began while another still believed
	poison  string               // a shard whose job fails, wherever it is
}

// member is one process with a call of Spread, which can be frozen or killed.
type member struct {
	w    *world
	stop context.CancelFunc
	done chan struct{}
	lag  time.Duration
	fail bool // its jobs return at once

	mu     sync.Mutex
	frozen chan struct{} // nil while it runs; closed when it goes on
	dead   bool
	conn   context.Context
	cut    context.CancelFunc
}

func inWorld(t *testing.T, shards int, listed bool, test func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			store: memstore.New(), listed: listed, names: lease.Numbered(shards),
			work: map[string]map[*member]lease.Grant{}, idle: map[string]time.Time{},
		}
		defer w.store.Close()
		w.know(w.names)
		test(t, w)
		if w.doubles > 0 {
			t.Errorf("%d times two believed to have a shard (G1, G4)", w.doubles)
		}
		for _, m := range w.all {
			m.crash()
		}
		time.Sleep(time.Minute)
	})
}

// know adds shards to those that are to be worked on.
func (w *world) know(names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range names {
		if w.work[s] == nil {
			w.work[s], w.idle[s] = map[*member]lease.Grant{}, time.Now()
		}
	}
}

// add starts a replica.
func (w *world) add(t testing.TB, shards lease.Shards) *member {
	m := &member{w: w, lag: w.lag, done: make(chan struct{})}
	m.connect()
	w.mu.Lock()
	w.all = append(w.all, m)
	w.mu.Unlock()
	var store lease.Store = &line{port{m}}
	if w.listed {
		store = &port{m}
	}
	if shards.Names == nil {
		shards.Names = w.names
	}
	ctx, stop := context.WithCancel(bg)
	m.stop = stop
	go func() {
		defer close(m.done)
		if err := lease.Spread(ctx, store, lease.Job{Name: "x", TTL: w.ttl}, shards, m.works); err != nil {
			t.Errorf("spread: %v", err)
		}
	}()
	return m
}

// works is the job of a shard.
func (m *member) works(ctx context.Context, shard string, g lease.Grant) error {
	if !m.gate(bg) {
		return nil
	}
	w := m.w
	w.mu.Lock()
	for other, o := range w.work[shard] {
		if other != m && o.Check() == nil {
			w.doubles++
		}
	}
	w.work[shard][m] = g
	if shard != w.poison {
		w.moves++
	}
	w.last = time.Now()
	w.look(shard)
	fails := m.fail || shard == w.poison
	w.mu.Unlock()
	if !fails {
		<-ctx.Done()
		if m.gate(bg) {
			time.Sleep(20 * time.Millisecond) // it needs that to stop
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.work[shard], m)
	w.look(shard)
	return nil
}

// look notes whether somebody works on a shard now. w.mu is held.
func (w *world) look(shard string) {
	busy := false
	for m, g := range w.work[shard] {
		busy = busy || m.runs() && g.Check() == nil
	}
	since, idle := w.idle[shard]
	switch {
	case busy && idle:
		w.longest = max(w.longest, time.Since(since))
		delete(w.idle, shard)
	case !busy && !idle:
		w.idle[shard] = time.Now()
	}
}

// counts returns how many shards each of the living has, in order.
func (w *world) counts() []int {
	w.mu.Lock()
	defer w.mu.Unlock()
	var n []int
	for _, m := range w.all {
		has := 0
		for shard := range w.work {
			w.look(shard)
			if _, ok := w.work[shard][m]; ok {
				has++
			}
		}
		n = append(n, has)
	}
	slices.Sort(n)
	return n
}

// leaves lets m end in order, or crash, and forgets it.
func (w *world) leaves(m *member, crash bool) {
	w.mu.Lock()
	w.all = slices.DeleteFunc(w.all, func(o *member) bool { return o == m })
	w.mu.Unlock()
	if crash {
		m.crash()
	} else {
		m.stop()
		<-m.done
	}
}

// measure returns how many moves something took until all was quiet, and the longest time
// that a shard was without work.
func (w *world) measure(do func()) (moves int, gap time.Duration) {
	w.mu.Lock()
	w.moves, w.longest = 0, 0
	w.mu.Unlock()
	do()
	time.Sleep(3 * time.Minute)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.moves, w.longest
}

// isEven checks that all is worked on, and that nobody has two more than another.
func (w *world) isEven(t testing.TB, when string) {
	t.Helper()
	n := w.counts()
	if len(w.idle) > 0 || n[len(n)-1]-n[0] > 1 {
		t.Errorf("%s: %d have %v shards, and %d are without work", when, len(n), n, len(w.idle))
	}
}

func (m *member) runs() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.frozen == nil && !m.dead
}

func (m *member) connect() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cut != nil {
		m.cut()
	}
	m.conn, m.cut = context.WithCancel(bg)
}

// crash lets nothing out any more.
func (m *member) crash() {
	m.mu.Lock()
	m.dead = true
	m.mu.Unlock()
	m.connect()
	m.w.counts()
	m.stop()
}

// freezes stops m for d.
func (m *member) freezes(d time.Duration) {
	m.mu.Lock()
	m.frozen = make(chan struct{})
	m.mu.Unlock()
	m.w.counts()
	time.AfterFunc(d, func() {
		m.mu.Lock()
		close(m.frozen)
		m.frozen = nil
		m.mu.Unlock()
		m.w.counts()
	})
}

// gate lets nothing through while m is frozen, and never when it is dead.
func (m *member) gate(ctx context.Context) bool {
	for {
		m.mu.Lock()
		frozen, dead := m.frozen, m.dead
		m.mu.Unlock()
		if dead || frozen == nil {
			return !dead
		}
		select {
		case <-frozen:
		case <-ctx.Done():
			return false
		}
	}
}

// port is a replica's way to a store that can do no more than a table; line is one to a
// store that can wait and watch.
type (
	port struct{ m *member }
	line struct{ port }
)

func (o *port) call(ctx context.Context, f func(context.Context) error) error {
	o.m.w.calls.Add(1)
	if !o.m.gate(ctx) {
		return lease.ErrUnavailable
	}
	time.Sleep(roundTrip / 2)
	o.m.mu.Lock()
	conn := o.m.conn
	o.m.mu.Unlock()
	if o.m.w.away.Load() || ctx.Err() != nil || conn.Err() != nil {
		return fmt.Errorf("%w: %w", lease.ErrUnavailable, context.Cause(ctx))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(conn, cancel)()
	err := f(ctx)
	time.Sleep(roundTrip / 2)
	if !o.m.gate(ctx) && err == nil {
		return lease.ErrUnknownOutcome
	}
	return err
}

func (o *port) Guarantee() lease.Guarantee { return lease.Exclusive }

func (o *port) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (g lease.Grant, err error) {
	err = o.call(ctx, func(ctx context.Context) error { g, err = o.m.w.store.Acquire(ctx, name, owner, ttl); return err })
	return g, err
}

func (o *line) AcquireWait(ctx context.Context, name, owner string, ttl time.Duration) (g lease.Grant, err error) {
	err = o.call(ctx, func(ctx context.Context) error { g, err = o.m.w.store.AcquireWait(ctx, name, owner, ttl); return err })
	return g, err
}

func (o *port) Renew(ctx context.Context, was lease.Grant, ttl time.Duration) (g lease.Grant, err error) {
	err = o.call(ctx, func(ctx context.Context) error { g, err = o.m.w.store.Renew(ctx, was, ttl); return err })
	return g, err
}

func (o *port) Release(ctx context.Context, g lease.Grant) error {
	return o.call(ctx, func(ctx context.Context) error { return o.m.w.store.Release(ctx, g) })
}

func (o *port) Get(ctx context.Context, name string) (r lease.Record, err error) {
	err = o.call(ctx, func(ctx context.Context) error { r, err = o.m.w.store.Get(ctx, name); return err })
	return r, err
}

func (o *port) List(ctx context.Context, prefix string) (all []lease.Record, err error) {
	err = o.call(ctx, func(ctx context.Context) error { all, err = o.m.w.store.List(ctx, prefix); return err })
	return all, err
}

func (o *line) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	return o.call(ctx, func(ctx context.Context) error {
		return o.m.w.store.Watch(ctx, prefix, after, func(e lease.Event) error {
			time.Sleep(time.Until(time.Now().Add(o.m.lag - 1).Truncate(o.m.lag)))
			if !o.m.gate(ctx) {
				return lease.ErrUnavailable
			}
			return fn(e)
		})
	})
}
