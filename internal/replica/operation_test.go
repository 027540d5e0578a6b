package replica

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/failover"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/lease"
)

// leaderFar answers as another server that leads, with one error after the other.
type leaderFar struct {
	Peers
	errs  []error
	takes time.Duration // for an answer
	asked int
}

func (l *leaderFar) Start(_ *async.Task, _ string, r granter.Request, done func(granter.Answer, error)) {
	l.asked++
	time.AfterFunc(l.takes, func() {
		if l.asked <= len(l.errs) {
			done(granter.Answer{}, l.errs[l.asked-1])
			return
		}
		done(granter.Answer{Token: 7, TTL: r.TTL}, nil)
	})
}

func (r *Replica) do(ctx context.Context, req granter.Request) (Result, error) {
	return async.Wait(ctx, func(t *async.Task, done func(Result, error)) { r.Start(t, req, Local, done) })
}

// follower is a replica that knows who leads and has no raft.
func follower(far *leaderFar) *Replica {
	r := &Replica{cfg: Config{Self: "a", Peers: far, Holder: clock.System(), Operating: context.Background()}, changed: make(chan struct{})}
	r.detector = failover.New(failover.Config{})
	r.leader = leader{id: "b", ctx: context.Background(), end: func() {}}
	return r
}

// G6: an operation is repeated until there is an answer; what may have been done is
// not said to be refused, and what must not be done twice is not repeated.
func TestReplica_Do(t *testing.T) {
	lost := &lease.LostError{Name: "x", Reason: lease.ReasonGone}
	no, perhaps := granter.ErrNotLeader, lease.ErrUnknownOutcome
	nobody := invalid("to", "b", "one who waits")
	for _, c := range []struct {
		name  string
		verb  granter.Verb
		errs  []error
		want  error
		asked int
	}{
		{"an answer at once", granter.Renew, nil, nil, 1},
		{"a refusal is an answer", granter.Renew, []error{lost}, lease.ErrLost, 1},
		{"repeated after not done and unknown", granter.Renew, []error{no, perhaps, no}, nil, 4},
		{"a renewal refused after an unknown outcome", granter.Renew, []error{perhaps, lost}, lease.ErrLost, 2},
		{"a put refused at once", granter.Put, []error{lost}, lease.ErrLost, 1},
		{"a put refused after not done", granter.Put, []error{no, lost}, lease.ErrLost, 2},
		{"a put refused after an unknown outcome", granter.Put, []error{perhaps, lost}, lease.ErrUnknownOutcome, 2},
		{"a put done at last", granter.Put, []error{perhaps}, nil, 2},
		{"a handover refused at once", granter.Handover, []error{nobody}, lease.ErrInvalid, 1},
		{"a handover refused after an unknown outcome", granter.Handover, []error{perhaps, nobody}, lease.ErrUnknownOutcome, 2},
		{"a break after not done", granter.Break, []error{no}, nil, 2},
		{"no room after an unknown outcome", granter.Acquire, []error{perhaps, &lease.FullError{}}, lease.ErrUnknownOutcome, 2},
		{"a break of unknown outcome", granter.Break, []error{perhaps}, lease.ErrUnknownOutcome, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				far := &leaderFar{errs: c.errs}
				_, err := follower(far).do(t.Context(), granter.Request{Verb: c.verb, Name: "x"})
				if !errors.Is(err, c.want) || (c.want == nil) != (err == nil) || far.asked != c.asked {
					t.Errorf("%v after %d attempts, want %v after %d", err, far.asked, c.want, c.asked)
				}
				if c.want == lease.ErrUnknownOutcome && errors.Is(err, lease.ErrLost) {
					t.Errorf("%v is a refusal as well", err)
				}
			})
		})
	}
}

// G6: without an answer a read was not done, and a change only if no attempt may have
// done it.
func TestReplica_DoWithoutAnAnswer(t *testing.T) {
	for verb, want := range map[granter.Verb]error{granter.Get: lease.ErrUnavailable, granter.Release: lease.ErrUnknownOutcome} {
		synctest.Test(t, func(t *testing.T) {
			far := &leaderFar{}
			for range 1000 {
				far.errs = append(far.errs, lease.ErrUnknownOutcome)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := follower(far).do(ctx, granter.Request{Verb: verb})
			if !errors.Is(err, want) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("verb %d: %v, want %v", verb, err, want)
			}
		})
	}
}

// Rule 6 (G4): time counts from before the attempt that was answered, and from no
// later moment.
func TestReplica_DoAnchorsTheAttemptThatWasAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const takes = 3 * time.Second
		far := &leaderFar{errs: []error{granter.ErrNotLeader}, takes: takes}
		res, err := follower(far).do(t.Context(), granter.Request{Verb: granter.Acquire, TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		if got := res.Sent.Elapsed(); got < takes || got > takes+time.Second {
			t.Errorf("the answered attempt was sent %v ago, want %v", got, takes)
		}
	})
}
