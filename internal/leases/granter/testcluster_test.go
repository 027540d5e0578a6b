package granter

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

const (
	ttl           = 10 * time.Second
	roundTrip     = 4 * time.Millisecond // duration of a quorum check
	quorumTimeout = time.Second
)

// fakeQuorum simulates the voters.
type fakeQuorum struct {
	mu              sync.Mutex
	promisedTerm    uint64 // the highest term in which a majority has voted
	roundTrip       time.Duration
	failWith        error
	blockUntil      <-chan struct{} // checks block until this is closed
	ignoreCancel    bool            // checks wait for blockUntil even after their context ends
	checkStartTimes []time.Time
}

// check is a quorum check, which reaches the voters after half a round trip.
func (q *fakeQuorum) check(ctx context.Context, term uint64) error {
	q.mu.Lock()
	q.checkStartTimes = append(q.checkStartTimes, time.Now())
	half, hold, ignoreCancel := q.roundTrip/2, q.blockUntil, q.ignoreCancel
	q.mu.Unlock()
	if ignoreCancel {
		<-hold
	}
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if err := sleep(ctx, half); err != nil {
		return err
	}
	q.mu.Lock()
	promised, fail := q.promisedTerm, q.failWith
	q.mu.Unlock()
	if err := sleep(ctx, half); err != nil {
		return err
	}
	if fail == nil && promised > term {
		fail = errors.New("a later term was promised")
	}
	return fail
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (q *fakeQuorum) update(f func(*fakeQuorum)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f(q)
}

func (q *fakeQuorum) checkTimes() []time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.checkStartTimes[:len(q.checkStartTimes):len(q.checkStartTimes)]
}

// testCluster is a fake cluster, as seen by its granters.
type testCluster struct {
	testing.TB
	quorumTimeout time.Duration
	log           *fakeLog
	quorum        *fakeQuorum
	clock         clock.Granter // the clock for the next granter that is created
	endReason     func(uint64) (lease.Reason, bool)
	quota         Quota // the quota for the next granter that is created

	mu sync.Mutex
	g  *Granter // the current leader
}

// withLeader runs f in virtual time, with a leader in term 1. It panics if a goroutine leaks.
func withLeader(t *testing.T, f func(w *testCluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		w.elect("n1", 1)
		f(w)
	})
}

func newTestCluster(t testing.TB) *testCluster {
	return &testCluster{TB: t, quorumTimeout: quorumTimeout, log: newFakeLog(t), quorum: &fakeQuorum{roundTrip: roundTrip}, clock: clock.Monotonic(), quota: Quota{Names: 1 << 20, Data: 1 << 30}}
}

// elect makes node the leader of term. The previous granter keeps running until it finds out that its term is over,
// as after a partition.
func (w *testCluster) elect(node string, term uint64) *Granter {
	w.Helper()
	w.quorum.update(func(q *fakeQuorum) { q.promisedTerm = term })
	g := w.log.elect(node, term, func() *Granter { return w.newGranter(node, term) })
	w.mu.Lock()
	w.g = g
	w.mu.Unlock()
	return g
}

// newGranter returns a granter that has not taken over, and is not notified of entries.
func (w *testCluster) newGranter(node string, term uint64) *Granter {
	confirm := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, w.quorumTimeout)
		defer cancel()
		return w.quorum.check(ctx, term)
	}
	g := New(Config{Term: term, Clock: w.clock, CheckQuorum: confirm, Log: nodeLog{w.log, node}, EndReason: w.endReason, Quota: w.quota})
	w.Cleanup(g.Close)
	return g
}

func (w *testCluster) leader() *Granter {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.g
}

// result is the response to a request, with its error.
type result struct {
	Response
	err error
}

// do executes one request at the leader.
func (w *testCluster) do(r Request) result { return w.doCtx(w.Context(), r) }

func (w *testCluster) doCtx(ctx context.Context, r Request) result {
	return execute(ctx, w.leader(), r)
}

func execute(ctx context.Context, g *Granter, r Request) result {
	a, err := async.Wait(ctx, func(t *async.Task, done func(Response, error)) { g.Start(t, r, done) })
	return result{a, err}
}

// start executes one request in the background, and returns a channel for its result.
func (w *testCluster) start(r Request) <-chan result { return w.startCtx(w.Context(), r) }

func (w *testCluster) startCtx(ctx context.Context, r Request) <-chan result {
	c := make(chan result, 1)
	go func() { c <- w.doCtx(ctx, r) }()
	return c
}

func acquireReq(name, owner string, ttl time.Duration) Request {
	return Request{Verb: Acquire, Name: name, Owner: owner, TTL: ttl}
}

func waitReq(name, owner string, ttl time.Duration) Request {
	return Request{Verb: Acquire, Name: name, Owner: owner, TTL: ttl, Wait: true}
}

func renewReq(name, owner string, token uint64, ttl time.Duration) Request {
	return Request{Verb: Renew, Name: name, Owner: owner, Token: token, TTL: ttl}
}

func releaseReq(name, owner string, token uint64) Request {
	return Request{Verb: Release, Name: name, Owner: owner, Token: token}
}

// wantToken checks that an acquire succeeded, and returns its token.
func (w *testCluster) wantToken(r result) uint64 {
	w.Helper()
	w.wantOK(r)
	if r.Token == 0 {
		w.Fatalf("got %+v, want a token", r)
	}
	return r.Token
}

// wantOK checks that a request succeeded.
func (w *testCluster) wantOK(r result) {
	w.Helper()
	w.wantError(r, nil)
}

// wantError checks the error of a request.
func (w *testCluster) wantError(r result, want error) {
	w.Helper()
	if !errors.Is(r.err, want) {
		w.Fatalf("got %+v, want %v", r, want)
	}
}

// wantRecords checks the number of records in a response, and returns them.
func (w *testCluster) wantRecords(r result, want int) []lease.Record {
	w.Helper()
	w.wantOK(r)
	if len(r.Records) != want {
		w.Fatalf("got %d records, want %d", len(r.Records), want)
	}
	return r.Records
}

// wantRefusal checks a refusal and returns it.
func wantRefusal[E error](w *testCluster, r result) E {
	w.Helper()
	var e E
	if !errors.As(r.err, &e) {
		w.Fatalf("got %+v, want a %T", r, e)
	}
	return e
}

// wantPending waits until all goroutines are blocked, and checks that c has no result yet.
func (w *testCluster) wantPending(c <-chan result) {
	w.Helper()
	synctest.Wait()
	select {
	case r := <-c:
		w.Fatalf("got the result %+v, want none yet", r)
	default:
	}
}

// owner returns the holder of name in the replicated state.
func (w *testCluster) owner(name string) string {
	l, _ := w.log.machine.Get(name)
	return l.Owner
}

// wantHolder checks the holder of name in the replicated state.
func (w *testCluster) wantHolder(name, owner string) {
	w.Helper()
	synctest.Wait()
	if got := w.owner(name); got != owner {
		w.Fatalf("holder of %q: got %q, want %q", name, got, owner)
	}
}

// entryCount returns the number of applied log entries.
func (w *testCluster) entryCount() int { return len(w.log.history()) }

// injectCommand commits c in the current term, bypassing the granter.
func (w *testCluster) injectCommand(c state.Command) state.Result {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	return w.log.append(state.Entry{Term: w.log.term, Commands: []state.Command{c}})[0]
}
