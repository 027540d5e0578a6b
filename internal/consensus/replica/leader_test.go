package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/lease"
)

// slowLeaders responds to a request after a second, unless the attempt is cancelled first.
type slowLeaders struct {
	Peers
	asked chan string // the server ID of each attempt
}

func (l slowLeaders) Start(t *async.Task, id string, _ granter.Request, done func(granter.Response, error)) {
	l.asked <- id
	t.Go(func(ctx context.Context) {
		select {
		case <-time.After(time.Second):
			done(granter.Response{}, nil)
		case <-ctx.Done():
			done(granter.Response{}, lease.ErrUnknownOutcome)
		}
	})
}

// G9: a forwarded call outlasts a false suspicion of its leader, and moves to another leader at once.
func TestReplica_CancelsACallOnlyForAnotherLeader(t *testing.T) {
	for next, want := range map[string]string{"b": "b", "c": "bc"} {
		synctest.Test(t, func(t *testing.T) {
			leaders := slowLeaders{asked: make(chan string, 10)}
			r := newFollower(nil)
			r.ctx, r.cfg.Peers, r.leader.lastKnownID, r.leader.leaderlessTimer = t.Context(), leaders, "b", time.NewTimer(time.Hour)
			time.AfterFunc(100*time.Millisecond, func() { r.setLeader("") })
			time.AfterFunc(200*time.Millisecond, func() { r.setLeader(next) })
			_, err := r.do(t.Context(), granter.Request{Verb: granter.Renew, Name: "x"})
			close(leaders.asked)
			got := ""
			for id := range leaders.asked {
				got += id
			}
			if err != nil || got != want {
				t.Errorf("with the next leader %s: attempts at %q, want %q; error: %v", next, got, want, err)
			}
		})
	}
}
