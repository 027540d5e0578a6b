package membership

import (
	"context"
	"fmt"
	"slices"

	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/membership/votes"
	"github.com/raftlease/raftlease/lease"
)

// leaderConfig is a committed Raft configuration, with a term in which this server was its leader. Writes of the
// cluster record use this term and not the current one. The current term may belong to a later leader, whose changes
// the write would then undo.
type leaderConfig struct {
	replica.Members
	term uint64
}

// currentLeaderConfig returns the configuration on which this leader can base a change. It returns false if this server
// does not lead, or if a change of the members is in flight.
func currentLeaderConfig(r *replica.Replica) (leaderConfig, bool) {
	term := r.Stats().Term
	members, settled := r.Settled()
	return leaderConfig{members, term}, settled && r.Serves() && r.Stats().Term == term
}

// votersAfter returns the voters that would result from step.
func (rc *reconciler) votersAfter(step votes.Step) []Member {
	voters := slices.DeleteFunc(rc.roster.voters(), func(v Member) bool { return v.ID == step.ID })
	if step.To == votes.Voter {
		voters = append(voters, Member{Server: rc.roster.server(step.ID)})
	}
	return voters
}

// applyStep executes step. If the voters change, it first writes the old and the new set to the record. If the step
// concerns this server, it only transfers leadership, and leaves the step to the next leader.
func (rc *reconciler) applyStep(ctx context.Context, r *replica.Replica, step votes.Step, basis leaderConfig) error {
	before, after := rc.roster.voters(), rc.votersAfter(step)
	if step.ID == rc.ids.serverID() {
		// If a leader removed its own vote, possibly none of the remaining servers could win an election.
		if err := r.Yield(ctx, basis.term, ""); err != nil {
			return err
		}
		return granter.ErrNotExecuted
	}
	if len(after) != len(before) {
		if err := rc.recordKeeper.writeVoters(ctx, basis.term, before, after); err != nil {
			return err
		}
	}
	change := r.Remove
	switch step.To {
	case votes.Voter:
		change = r.Promote
	case votes.Standby:
		change = r.Demote
	}
	server := rc.roster.server(step.ID)
	err := change(ctx, step.ID, basis.Members)
	rc.logChange(server, step.To, err)
	return err
}

// logChange logs the new role of a server, or the error that prevented the change.
func (rc *reconciler) logChange(s Server, role votes.Role, err error) {
	if err != nil {
		rc.cfg.logRetryable("change membership", err)
		return
	}
	rc.cfg.Logger.Info("member changed", "id", s.Node, "addr", s.Address, "now", role)
}

// checkMajority returns an error unless a majority of voters, the set that a change would produce, is running. Raft
// uses a configuration before it is committed, so without that majority it could neither commit nor undo the change.
func checkMajority(voters []Member, self string, responses map[string]ProbeResponse) error {
	running := map[string]bool{self: true}
	for _, resp := range responses {
		if resp.From.Incarnation > 0 { // incarnation 0 means that the sender has not started Raft
			running[resp.From.ID] = true
		}
	}
	missing := slices.DeleteFunc(slices.Clone(voters), func(s Member) bool { return running[s.ID] })
	if len(voters)-len(missing) > len(voters)/2 {
		return nil
	}
	return invalidError("members", describeMembers(missing), fmt.Sprintf(
		"a running majority of the %d voters after the change: start these nodes, or remove them first", len(voters)))
}

// invalidError returns a *lease.InvalidError for one field.
func invalidError(field, value, allowed string) error {
	var f lease.Faults
	f.Add(field, value, allowed)
	return f.Err()
}
