package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/consensus/failover"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/lease"
)

// fakeLeader is a remote leader that returns errs one by one, and then succeeds.
type fakeLeader struct {
	Peers
	errs     []error
	latency  time.Duration // how long each response takes
	attempts int
	abandons int
}

func (l *fakeLeader) Start(_ *async.Task, _ string, r granter.Request, done func(granter.Response, error)) {
	if r.Verb == granter.Abandon {
		l.abandons++
		done(granter.Response{}, nil)
		return
	}
	l.attempts++
	time.AfterFunc(l.latency, func() {
		if l.attempts <= len(l.errs) {
			done(granter.Response{}, l.errs[l.attempts-1])
			return
		}
		done(granter.Response{Token: 7, TTL: r.TTL}, nil)
	})
}

func (r *Replica) do(ctx context.Context, req granter.Request) (Result, error) {
	return async.Wait(ctx, func(t *async.Task, done func(Result, error)) { r.Start(t, req, Local, done) })
}

// newFollower returns a replica that knows its leader and runs no raft.
func newFollower(leader *fakeLeader) *Replica {
	r := &Replica{cfg: Config{Self: "a", Peers: leader, Holder: clock.System(), Operating: context.Background()}, ctx: context.Background(), changed: make(chan struct{})}
	r.detector = failover.New(failover.Config{})
	r.leader = leaderState{id: "b", ctx: context.Background(), cancel: func() {}}
	return r
}

// G6: an operation is retried until it has a result. An operation that may have taken effect is not reported as
// refused. An operation that must not run twice is not retried.
func TestReplica_RetriesOperations(t *testing.T) {
	lost := &lease.LostError{Name: "x", Reason: lease.ReasonGone}
	notExecuted, unknown := granter.ErrNotExecuted, lease.ErrUnknownOutcome
	noWaiter := invalidArgument("to", "b", "a waiting owner")
	for _, c := range []struct {
		name  string
		verb  granter.Verb
		errs  []error
		want  error
		asked int
	}{
		{"immediate success", granter.Renew, nil, nil, 1},
		{"a refusal is final", granter.Renew, []error{lost}, lease.ErrLost, 1},
		{"retried after not executed and unknown outcome", granter.Renew, []error{notExecuted, unknown, notExecuted}, nil, 4},
		{"a renewal refused after an unknown outcome", granter.Renew, []error{unknown, lost}, lease.ErrLost, 2},
		{"a put refused at once", granter.Put, []error{lost}, lease.ErrLost, 1},
		{"a put refused after not executed", granter.Put, []error{notExecuted, lost}, lease.ErrLost, 2},
		{"a put refused after an unknown outcome", granter.Put, []error{unknown, lost}, lease.ErrUnknownOutcome, 2},
		{"a put that succeeds on retry", granter.Put, []error{unknown}, nil, 2},
		{"a handover refused at once", granter.Handover, []error{noWaiter}, lease.ErrInvalid, 1},
		{"a handover refused after an unknown outcome", granter.Handover, []error{unknown, noWaiter}, lease.ErrUnknownOutcome, 2},
		{"a break after not executed", granter.Break, []error{notExecuted}, nil, 2},
		{"quota exceeded after an unknown outcome", granter.Acquire, []error{unknown, &lease.FullError{}}, lease.ErrUnknownOutcome, 2},
		{"a break of unknown outcome", granter.Break, []error{unknown}, lease.ErrUnknownOutcome, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader := &fakeLeader{errs: c.errs}
				_, err := newFollower(leader).do(t.Context(), granter.Request{Verb: c.verb, Name: "x"})
				if !errors.Is(err, c.want) || (c.want == nil) != (err == nil) || leader.attempts != c.asked {
					t.Errorf("%v after %d attempts, want %v after %d", err, leader.attempts, c.want, c.asked)
				}
				if c.want == lease.ErrUnknownOutcome && errors.Is(err, lease.ErrLost) {
					t.Errorf("%v is a refusal as well", err)
				}
			})
		})
	}
}

// G6: a read that gets no response is reported as not executed. A write is reported as not executed only if none of its
// attempts can have taken effect.
func TestReplica_OperationWithoutAResponse(t *testing.T) {
	for verb, want := range map[granter.Verb]error{granter.Get: lease.ErrUnavailable, granter.Release: lease.ErrUnknownOutcome} {
		synctest.Test(t, func(t *testing.T) {
			leader := &fakeLeader{}
			for range 1000 {
				leader.errs = append(leader.errs, lease.ErrUnknownOutcome)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := newFollower(leader).do(ctx, granter.Request{Verb: verb})
			if !errors.Is(err, want) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("verb %d: %v, want %v", verb, err, want)
			}
		})
	}
}

// Rule 6 (G4): the holder's lease time starts before the successful attempt was sent, and no later.
func TestReplica_ReportsTheSendTimeOfTheLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 3 * time.Second
		leader := &fakeLeader{errs: []error{granter.ErrNotExecuted}, latency: takes}
		res, err := newFollower(leader).do(t.Context(), granter.Request{Verb: granter.Acquire, TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		if got := res.Sent.Elapsed(); got < takes || got > takes+time.Second {
			t.Errorf("the successful attempt was sent %v ago, want %v", got, takes)
		}
	})
}
