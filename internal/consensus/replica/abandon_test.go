package replica

import (
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/lease"
)

// G3: a node abandons only an acquire that has failed, and only under an ID that no other node can have used.
func TestReplica_AbandonsOnlyItsOwnFailedAcquires(t *testing.T) {
	unknown, full := lease.ErrUnknownOutcome, &lease.FullError{}
	for _, c := range []struct {
		name   string
		callID uint64
		errs   []error
		want   int
	}{
		{"fails after an unknown outcome", 0, []error{unknown, full}, 1},
		{"succeeds after an unknown outcome", 0, []error{unknown}, 0},
		{"is never executed", 0, []error{granter.ErrNotExecuted, full}, 0},
		{"has the ID of a client", 7, []error{unknown, full}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				leader := &fakeLeader{errs: c.errs}
				_, err := newFollower(leader).do(t.Context(), granter.Request{Verb: granter.Acquire, Name: "x", CallID: c.callID})
				if leader.abandons != c.want {
					t.Errorf("%d Abandon requests after the result %v, want %d", leader.abandons, err, c.want)
				}
			})
		})
	}
}
