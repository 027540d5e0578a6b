package membership

import (
	"context"
	"errors"
	"slices"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/replica"
	"github.com/raftlease/raftlease/internal/votes"
	"github.com/raftlease/raftlease/lease"
)

// Remove removes the member with this node ID or server ID from the cluster, after which that node stops. Removing a
// node that is not a member succeeds.
func (m *Membership) Remove(ctx context.Context, r *replica.Replica, node string) error {
	var err error
	gaveUp := r.AtLeader(ctx, func(ctx context.Context, leader string) (bool, error) {
		if leader == m.Self() {
			err = m.RemoveHere(ctx, node)
		} else {
			err = m.cfg.Calls.Remove(ctx, leader, node)
		}
		return err == nil || errors.Is(err, lease.ErrInvalid), err
	})
	if gaveUp != nil {
		return gaveUp
	}
	return err
}

// RemoveHere is Remove for the one who leads. Errors are those of replica.Peers. It
// takes out one server after the other: a node may have had several disks.
func (m *Membership) RemoveHere(ctx context.Context, node string) error {
	r := m.currentReplica()
	if r == nil || !r.Serves() {
		return granter.ErrNotLeader
	}
	select {
	case m.changing <- struct{}{}:
		defer func() { <-m.changing }()
	case <-ctx.Done():
		return granter.ErrNotLeader
	}
	basis, settled := currentLeaderConfig(r)
	if !settled {
		return granter.ErrNotLeader
	}
	// A member is called by its disk until a greeting has told its id.
	if !slices.ContainsFunc(m.Members(), func(s Member) bool { return s.Node == node || s.Disk == node || s.Node == s.Disk }) {
		return nil
	}
	responses := m.probe(ctx, m.probeTargets())
	if ctx.Err() != nil { // as after a leader change; the missing answers say nothing about the members
		return granter.ErrNotLeader
	}
	for _, s := range m.Members() {
		if s.Node != node && s.Disk != node {
			continue
		}
		if s.Voter && len(m.voters()) == 1 {
			return invalidError("id", node, "a node other than the last voter: stop that node instead")
		}
		for _, g := range responses {
			if g.From.Disk == s.Disk && g.Joins { // it has still to learn that it is a member, and would join again
				return granter.ErrNotLeader
			}
		}
		out := votes.Step{ID: s.Disk, To: votes.Removed}
		err := m.checkMajority(m.votersAfter(out), responses)
		if err == nil {
			err = m.applyStep(ctx, r, out, basis)
		}
		if err != nil {
			return err
		}
		m.mu.Lock()
		m.changeDue = true // a stand-by may take its vote
		m.wakeIfDue()
		m.mu.Unlock()
		return lease.ErrUnknownOutcome // this one is out: look again
	}
	return nil
}
