package membership

import (
	"context"
	"errors"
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

// errRepeatRemoval reports that one server of a node was removed, and that the caller must repeat the request because
// the node may have others. It wraps lease.ErrUnknownOutcome, which is what a remote caller receives and retries.
var errRepeatRemoval = fmt.Errorf("%w: removed one member with this ID, and there may be others; repeat the request", lease.ErrUnknownOutcome)

// removeThroughLeader implements Membership.Remove.
func (rc *reconciler) removeThroughLeader(ctx context.Context, r *replica.Replica, node string) error {
	var err error
	retryErr := r.AtLeader(ctx, func(ctx context.Context, leader string) (bool, error) {
		if leader == rc.ids.serverID() {
			err = rc.removeIfLeader(ctx, node)
		} else {
			err = rc.cfg.Calls.Remove(ctx, leader, node)
		}
		return err == nil || errors.Is(err, lease.ErrInvalid), err
	})
	if retryErr != nil {
		return retryErr
	}
	return err
}

// removeIfLeader implements Membership.RemoveIfLeader.
func (rc *reconciler) removeIfLeader(ctx context.Context, node string) error {
	r := rc.local.currentReplica()
	if r == nil || !r.Serves() {
		return granter.ErrNotExecuted
	}
	select {
	case rc.changeSemaphore <- struct{}{}:
		defer func() { <-rc.changeSemaphore }()
	case <-ctx.Done():
		return granter.ErrNotExecuted
	}
	basis, settled := currentLeaderConfig(r)
	if !settled {
		return granter.ErrNotExecuted
	}
	isTarget := func(s Member) bool { return s.Node == node || s.ID == node }
	// A member is named by its server ID until a probe reveals its node ID, so it may turn out to be the target.
	if !slices.ContainsFunc(rc.roster.members(), func(s Member) bool { return isTarget(s) || s.Node == s.ID }) {
		return nil
	}
	responses := rc.discovery.probe(ctx, rc.discovery.probeTargets())
	if ctx.Err() != nil { // for example after a change of leader; missing responses then say nothing about the members
		return granter.ErrNotExecuted
	}
	targets := slices.DeleteFunc(rc.roster.members(), func(s Member) bool { return !isTarget(s) })
	if len(targets) == 0 {
		return nil
	}
	// A running server may be the replacement of a machine with the same name. Removing only the unreachable one would
	// not be safe either, because a retry would then remove the replacement.
	unreachable := unresponsiveMembers(targets, rc.ids.serverID(), responses)
	if len(unreachable) < len(targets) && !atOneAddress(targets) {
		return sharedIDError("id", node, targets, unreachable)
	}
	target := targets[0]
	if target.Voter && len(rc.roster.voters()) == 1 {
		return invalidError("id", node, "a node other than the last voter: stop that node instead")
	}
	for _, resp := range responses {
		if resp.From.ID == target.ID && resp.Joining { // the target does not know yet that it is a member, and would rejoin
			return granter.ErrNotExecuted
		}
	}
	step := votes.Step{ID: target.ID, To: votes.Removed}
	if err := checkMajority(rc.votersAfter(step), rc.ids.serverID(), responses); err != nil {
		return err
	}
	if err := rc.applyStep(ctx, r, step, basis); err != nil {
		return err
	}
	rc.requestChange() // a standby may take over the vote
	return errRepeatRemoval
}
