package granter

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

const (
	ttl   = 10 * time.Second
	trip  = 4 * time.Millisecond // of a confirm round
	limit = time.Second          // of one
)

// fakeQuorum stands for the voters.
type fakeQuorum struct {
	mu       sync.Mutex
	promised uint64 // highest term a majority promised
	trip     time.Duration
	fail     error
	hold     <-chan struct{} // voters are asked only when this is closed
	deaf     bool            // hold is waited for also when ctx ends
	starts   []time.Time
}

// confirm asks half a trip after the call.
func (q *fakeQuorum) confirm(ctx context.Context, term uint64) error {
	q.mu.Lock()
	q.starts = append(q.starts, time.Now())
	half, hold, deaf := q.trip/2, q.hold, q.deaf
	q.mu.Unlock()
	if deaf {
		<-hold
	}
	if hold != nil {
		select {
		case <-hold:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if err := pause(ctx, half); err != nil {
		return err
	}
	q.mu.Lock()
	promised, fail := q.promised, q.fail
	q.mu.Unlock()
	if err := pause(ctx, half); err != nil {
		return err
	}
	if fail == nil && promised > term {
		fail = errors.New("a later term was promised")
	}
	return fail
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (q *fakeQuorum) set(f func(*fakeQuorum)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f(q)
}

func (q *fakeQuorum) rounds() []time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.starts[:len(q.starts):len(q.starts)]
}

// world is a cluster as one granter sees it.
type world struct {
	testing.TB
	limit  time.Duration // of a confirm round
	log    *fakeLog
	quorum *fakeQuorum
	clock  clock.Granter // of the next leader
	ended  func(uint64) (lease.Reason, bool)
	quota  Quota // of the next leader

	mu sync.Mutex
	g  *Granter // who leads
}

// bubble runs f in virtual time with a leader of term 1. The bubble panics when
// a goroutine is left behind.
func bubble(t *testing.T, f func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.lead("n1", 1)
		f(w)
	})
}

func newWorld(t testing.TB) *world {
	return &world{TB: t, limit: limit, log: newFakeLog(t), quorum: &fakeQuorum{trip: trip}, clock: clock.Monotonic(), quota: Quota{Names: 1 << 20, Data: 1 << 30}}
}

// lead makes node the leader of term. The granter before it goes on by itself
// until something tells it that it is over, as after a partition.
func (w *world) lead(node string, term uint64) *Granter {
	w.Helper()
	w.quorum.set(func(q *fakeQuorum) { q.promised = term })
	g := w.log.elect(node, term, func() *Granter { return w.build(node, term) })
	w.mu.Lock()
	w.g = g
	w.mu.Unlock()
	return g
}

// build makes a granter that is not told of anything yet.
func (w *world) build(node string, term uint64) *Granter {
	confirm := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, w.limit)
		defer cancel()
		return w.quorum.confirm(ctx, term)
	}
	g := New(Config{Term: term, Clock: w.clock, Confirm: confirm, Log: nodeLog{w.log, node}, Ended: w.ended, Quota: w.quota})
	w.Cleanup(g.Close)
	return g
}

func (w *world) leader() *Granter {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.g
}

// reply is what a request was answered.
type reply struct {
	Answer
	err error
}

// do carries out one request at the leader.
func (w *world) do(r Request) reply { return w.doCtx(w.Context(), r) }

func (w *world) doCtx(ctx context.Context, r Request) reply { return ask(ctx, w.leader(), r) }

func ask(ctx context.Context, g *Granter, r Request) reply {
	a, err := async.Wait(ctx, func(t *async.Task, done func(Answer, error)) { g.Start(t, r, done) })
	return reply{a, err}
}

// async carries out one request and returns where its answer will come.
func (w *world) async(r Request) <-chan reply { return w.asyncCtx(w.Context(), r) }

func (w *world) asyncCtx(ctx context.Context, r Request) <-chan reply {
	c := make(chan reply, 1)
	go func() { c <- w.doCtx(ctx, r) }()
	return c
}

func acquireOf(name, owner string, ttl time.Duration) Request {
	return Request{Verb: Acquire, Name: name, Owner: owner, TTL: ttl}
}

func waitFor(name, owner string, ttl time.Duration) Request {
	return Request{Verb: Acquire, Name: name, Owner: owner, TTL: ttl, Wait: true}
}

func renewOf(name, owner string, token uint64, ttl time.Duration) Request {
	return Request{Verb: Renew, Name: name, Owner: owner, Token: token, TTL: ttl}
}

func releaseOf(name, owner string, token uint64) Request {
	return Request{Verb: Release, Name: name, Owner: owner, Token: token}
}

// got returns the token that an acquire won.
func (w *world) got(r reply) uint64 {
	w.Helper()
	w.done(r)
	if r.Token == 0 {
		w.Fatalf("got %+v, want a token", r)
	}
	return r.Token
}

// done checks that a request succeeded.
func (w *world) done(r reply) { w.Helper(); w.fails(r, nil) }

// fails checks the error of a request.
func (w *world) fails(r reply, want error) {
	w.Helper()
	if !errors.Is(r.err, want) {
		w.Fatalf("got %+v, want %v", r, want)
	}
}

// records checks how many records there are in an answer and returns them.
func (w *world) records(r reply, want int) []lease.Record {
	w.Helper()
	if w.done(r); len(r.Records) != want {
		w.Fatalf("got %d records, want %d", len(r.Records), want)
	}
	return r.Records
}

// refused checks a refusal and returns it.
func refused[E error](w *world, r reply) E {
	w.Helper()
	var e E
	if !errors.As(r.err, &e) {
		w.Fatalf("got %+v, want a %T", r, e)
	}
	return e
}

// pending checks that nothing has been answered, once all is quiet.
func (w *world) pending(c <-chan reply) {
	w.Helper()
	synctest.Wait()
	select {
	case r := <-c:
		w.Fatalf("got the answer %+v, want none yet", r)
	default:
	}
}

// owner returns who holds name in the replicated state.
func (w *world) owner(name string) string {
	l, _ := w.log.machine.Get(name)
	return l.Owner
}

// holds checks who holds name in the replicated state.
func (w *world) holds(name, owner string) {
	w.Helper()
	synctest.Wait()
	if got := w.owner(name); got != owner {
		w.Fatalf("holder of %q: got %q, want %q", name, got, owner)
	}
}

// writes returns how many entries granters have proposed that were applied.
func (w *world) writes() int { return len(w.log.history()) }

// command puts one command into the log from elsewhere, decided in the present
// term.
func (w *world) command(c state.Command) state.Result {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	return w.log.append(state.Entry{Term: w.log.term, Commands: []state.Command{c}})[0]
}
