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

// roundTrip is the latency of a call to the store.
const roundTrip = 2 * time.Millisecond

// spreadSim simulates the replicas of a Spread on one store, and measures their moves, gaps and overlaps.
type spreadSim struct {
	store         *memstore.Store
	pollOnly      bool // the store is neither a Waiter nor a Watcher
	ttl           time.Duration
	eventInterval time.Duration // new replicas receive watch events only at this interval, like followers
	unavailable   atomic.Bool
	calls         atomic.Int64
	shardNames    []string
	replicas      []*simReplica

	mu           sync.Mutex
	grants       map[string]map[*simReplica]lease.Grant
	idleSince    map[string]time.Time // when each shard that is not running became idle
	moves        int                  // how often a replica started a shard, excluding failingShard
	lastStart    time.Time            // when a replica last started a shard
	maxGap       time.Duration        // the longest time that a shard was idle
	overlaps     int                  // starts of a shard while another replica's grant was still live
	failingShard string               // a shard whose job fails on every replica
}

// simReplica is one process that calls Spread. It can be frozen or crashed.
type simReplica struct {
	sim            *spreadSim
	stop           context.CancelFunc
	done           chan struct{}
	eventInterval  time.Duration
	failsAllShards bool // the function of every shard returns immediately on this replica

	mu        sync.Mutex
	frozen    chan struct{} // nil unless frozen; closed when the replica resumes
	dead      bool
	conn      context.Context
	closeConn context.CancelFunc
}

func withSpreadSim(t *testing.T, shards int, pollOnly bool, test func(t *testing.T, w *spreadSim)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &spreadSim{
			store: memstore.New(), pollOnly: pollOnly, shardNames: lease.Numbered(shards),
			grants: map[string]map[*simReplica]lease.Grant{}, idleSince: map[string]time.Time{},
		}
		defer w.store.Close()
		w.addShards(w.shardNames)
		test(t, w)
		if w.overlaps > 0 {
			t.Errorf("a shard had two holders %d times (G1, G4)", w.overlaps)
		}
		for _, m := range w.replicas {
			m.crash()
		}
		time.Sleep(time.Minute)
	})
}

// addShards adds names to the shards that are expected to run.
func (w *spreadSim) addShards(names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range names {
		if w.grants[s] == nil {
			w.grants[s], w.idleSince[s] = map[*simReplica]lease.Grant{}, time.Now()
		}
	}
}

// startReplica starts a replica.
func (w *spreadSim) startReplica(t testing.TB, shards lease.Shards) *simReplica {
	m := &simReplica{sim: w, eventInterval: w.eventInterval, done: make(chan struct{})}
	m.reconnect()
	w.mu.Lock()
	w.replicas = append(w.replicas, m)
	w.mu.Unlock()
	var store lease.Store = &watchingConn{pollingConn{m}}
	if w.pollOnly {
		store = &pollingConn{m}
	}
	if shards.Names == nil {
		shards.Names = w.shardNames
	}
	ctx, stop := context.WithCancel(bg)
	m.stop = stop
	go func() {
		defer close(m.done)
		if err := lease.Spread(ctx, store, lease.Job{Name: "x", TTL: w.ttl}, shards, m.runShard); err != nil {
			t.Errorf("spread: %v", err)
		}
	}()
	return m
}

// runShard is the function that Spread calls for each shard.
func (m *simReplica) runShard(ctx context.Context, shard string, g lease.Grant) error {
	if !m.waitRunnable(bg) {
		return nil
	}
	w := m.sim
	w.mu.Lock()
	for other, o := range w.grants[shard] {
		if other != m && o.Check() == nil {
			w.overlaps++
		}
	}
	w.grants[shard][m] = g
	if shard != w.failingShard {
		w.moves++
	}
	w.lastStart = time.Now()
	w.updateIdle(shard)
	fails := m.failsAllShards || shard == w.failingShard
	w.mu.Unlock()
	if !fails {
		<-ctx.Done()
		if m.waitRunnable(bg) {
			time.Sleep(20 * time.Millisecond) // the time that the job needs to stop
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.grants[shard], m)
	w.updateIdle(shard)
	return nil
}

// updateIdle records whether a running replica holds the shard now. The caller holds w.mu.
func (w *spreadSim) updateIdle(shard string) {
	busy := false
	for m, g := range w.grants[shard] {
		busy = busy || (m.isRunning() && g.Check() == nil)
	}
	since, idle := w.idleSince[shard]
	switch {
	case busy && idle:
		w.maxGap = max(w.maxGap, time.Since(since))
		delete(w.idleSince, shard)
	case !busy && !idle:
		w.idleSince[shard] = time.Now()
	}
}

// shardCounts returns the number of shards of each live replica, in ascending order.
func (w *spreadSim) shardCounts() []int {
	w.mu.Lock()
	defer w.mu.Unlock()
	var n []int
	for _, m := range w.replicas {
		has := 0
		for shard := range w.grants {
			w.updateIdle(shard)
			if _, ok := w.grants[shard][m]; ok {
				has++
			}
		}
		n = append(n, has)
	}
	slices.Sort(n)
	return n
}

// remove stops m gracefully or crashes it, and removes it from the simulation.
func (w *spreadSim) remove(m *simReplica, crash bool) {
	w.mu.Lock()
	w.replicas = slices.DeleteFunc(w.replicas, func(o *simReplica) bool { return o == m })
	w.mu.Unlock()
	if crash {
		m.crash()
	} else {
		m.stop()
		<-m.done
	}
}

// measure calls do, waits for the shards to settle, and returns the number of moves and the longest time that a
// shard was idle.
func (w *spreadSim) measure(do func()) (moves int, gap time.Duration) {
	w.mu.Lock()
	w.moves, w.maxGap = 0, 0
	w.mu.Unlock()
	do()
	time.Sleep(3 * time.Minute)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.moves, w.maxGap
}

// assertBalanced checks that all shards are running and that the replicas' counts differ by at most one.
func (w *spreadSim) assertBalanced(t testing.TB, when string) {
	t.Helper()
	n := w.shardCounts()
	if len(w.idleSince) > 0 || n[len(n)-1]-n[0] > 1 {
		t.Errorf("%s: %d replicas have %v shards, and %d shards are idle", when, len(n), n, len(w.idleSince))
	}
}

func (m *simReplica) isRunning() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.frozen == nil && !m.dead
}

func (m *simReplica) reconnect() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closeConn != nil {
		m.closeConn()
	}
	m.conn, m.closeConn = context.WithCancel(bg)
}

// crash stops m without letting any further call reach the store.
func (m *simReplica) crash() {
	m.mu.Lock()
	m.dead = true
	m.mu.Unlock()
	m.reconnect()
	m.sim.shardCounts()
	m.stop()
}

// freeze pauses m for d.
func (m *simReplica) freeze(d time.Duration) {
	m.mu.Lock()
	m.frozen = make(chan struct{})
	m.mu.Unlock()
	m.sim.shardCounts()
	time.AfterFunc(d, func() {
		m.mu.Lock()
		close(m.frozen)
		m.frozen = nil
		m.mu.Unlock()
		m.sim.shardCounts()
	})
}

// waitRunnable blocks while m is frozen. It returns false if m has crashed or ctx ends first.
func (m *simReplica) waitRunnable(ctx context.Context) bool {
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

// pollingConn is a replica's connection to a store that, like a SQL table, can only be polled. watchingConn adds
// Waiter and Watcher.
type (
	pollingConn  struct{ replica *simReplica }
	watchingConn struct{ pollingConn }
)

func (o *pollingConn) call(ctx context.Context, f func(context.Context) error) error {
	o.replica.sim.calls.Add(1)
	if !o.replica.waitRunnable(ctx) {
		return lease.ErrUnavailable
	}
	time.Sleep(roundTrip / 2)
	o.replica.mu.Lock()
	conn := o.replica.conn
	o.replica.mu.Unlock()
	if o.replica.sim.unavailable.Load() || ctx.Err() != nil || conn.Err() != nil {
		return fmt.Errorf("%w: %w", lease.ErrUnavailable, context.Cause(ctx))
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(conn, cancel)()
	err := f(ctx)
	time.Sleep(roundTrip / 2)
	if !o.replica.waitRunnable(ctx) && err == nil {
		return lease.ErrUnknownOutcome
	}
	return err
}

func (o *pollingConn) Guarantee() lease.Guarantee { return lease.Exclusive }

func (o *pollingConn) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (g lease.Grant, err error) {
	err = o.call(ctx, func(ctx context.Context) error {
		g, err = o.replica.sim.store.Acquire(ctx, name, owner, ttl)
		return err
	})
	return g, err
}

func (o *watchingConn) AcquireWait(ctx context.Context, name, owner string, ttl time.Duration) (g lease.Grant, err error) {
	err = o.call(ctx, func(ctx context.Context) error {
		g, err = o.replica.sim.store.AcquireWait(ctx, name, owner, ttl)
		return err
	})
	return g, err
}

func (o *pollingConn) Renew(ctx context.Context, was lease.Grant, ttl time.Duration) (g lease.Grant, err error) {
	err = o.call(ctx, func(ctx context.Context) error {
		g, err = o.replica.sim.store.Renew(ctx, was, ttl)
		return err
	})
	return g, err
}

func (o *pollingConn) Release(ctx context.Context, g lease.Grant) error {
	return o.call(ctx, func(ctx context.Context) error { return o.replica.sim.store.Release(ctx, g) })
}

func (o *pollingConn) Get(ctx context.Context, name string) (r lease.Record, err error) {
	err = o.call(ctx, func(ctx context.Context) error {
		r, err = o.replica.sim.store.Get(ctx, name)
		return err
	})
	return r, err
}

func (o *pollingConn) List(ctx context.Context, prefix string) (all []lease.Record, err error) {
	err = o.call(ctx, func(ctx context.Context) error {
		all, err = o.replica.sim.store.List(ctx, prefix)
		return err
	})
	return all, err
}

func (o *watchingConn) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	return o.call(ctx, func(ctx context.Context) error {
		return o.replica.sim.store.Watch(ctx, prefix, after, func(e lease.Event) error {
			time.Sleep(time.Until(time.Now().Add(o.replica.eventInterval - 1).Truncate(o.replica.eventInterval)))
			if !o.replica.waitRunnable(ctx) {
				return lease.ErrUnavailable
			}
			return fn(e)
		})
	})
}
