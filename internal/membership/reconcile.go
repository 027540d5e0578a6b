package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
	"github.com/raftlease/raftlease/internal/votes"
	"github.com/raftlease/raftlease/lease"
)

// maxPromotionLag is how many entries a server may lack to get a vote. One that is far behind
// would lower the number of failures that the cluster survives.
const maxPromotionLag = 256

// maxServers limits the size of a cluster. Without this limit, a peer that reports a new server ID on every probe would
// add members forever.
const maxServers = 256

// silenceLimit is after which time a voter is replaced, if there is another server.
const silenceLimit = 10 * time.Second

// absenceLimit is after which time a member without a vote is forgotten: nobody may ever say that
// its disk is lost. It joins again when it comes back.
const absenceLimit = time.Hour

// leaderConfig is a committed configuration, and a term in which this server led it. The record is written in that
// term. The current term may belong to a later leader, whose changes the write would then undo.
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

// reconcileMembers admits joining servers, and moves the voters one step toward the desired set. probed is the
// configuration from before the probes were sent. more means that another step may follow soon. An error is fatal.
func (m *Membership) reconcileMembers(ctx context.Context, r *replica.Replica, asked replica.Members, responses map[string]Greeting) (more bool, err error) {
	select {
	case m.changing <- struct{}{}:
		defer func() { <-m.changing }()
	default: // an operator changes them
		return true, nil
	}
	basis, settled := currentLeaderConfig(r)
	if !settled || basis.Index != asked.Index { // else an answer from before a removal would undo it
		return true, nil
	}
	// A leaving voter has little time, and the registry may be slow. The write that announces the next
	// change also drops the voters from before the last one, so no other request has to come first.
	if m.anyVoterLeaving(responses) {
		if m.admitJoiners(ctx, r, basis, responses) || m.moveVote(ctx, r, basis, responses) {
			return true, nil
		}
		if now, settled := currentLeaderConfig(r); !settled || now.Index != basis.Index { // the change may yet take effect
			return true, nil
		}
		return false, m.refresh(ctx, basis)
	}
	if err := m.refresh(ctx, basis); err != nil {
		return false, err
	}
	if m.admitJoiners(ctx, r, basis, responses) {
		return true, nil
	}
	// Without the record no vote changes, and all leases continue.
	return m.isWritable() && m.moveVote(ctx, r, basis, responses), nil
}

// refresh writes the current voters as the leader of term, and records whether that worked. It returns only fatal
// errors.
func (m *Membership) refresh(ctx context.Context, basis leaderConfig) error {
	began := time.Now()
	err := m.writeVoters(ctx, basis.term, m.voters())
	if isFatal(err) {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recordWriteFailure.observeSince(err, began)
	return nil
}

// isWritable reports whether the last refresh worked.
func (m *Membership) isWritable() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.recordWriteFailure.err == nil
}

// anyVoterLeaving reports whether a voter, possibly this server, is waiting to give up its vote.
func (m *Membership) anyVoterLeaving(responses map[string]Greeting) bool {
	leaving := map[string]bool{m.Self(): m.describe().Leaving}
	for _, g := range responses {
		leaving[g.From.Disk] = g.From.Leaving
	}
	return slices.ContainsFunc(m.voters(), func(s Member) bool { return leaving[s.Disk] })
}

// admitJoiners adds the joining servers as standbys, and reports whether it tried to add any.
func (m *Membership) admitJoiners(ctx context.Context, r *replica.Replica, basis leaderConfig, responses map[string]Greeting) (admitted bool) {
	for addr, g := range responses {
		// A server that joins has just read the record. If it can relay, the leader can write through it.
		if len(basis.All()) >= maxServers || !m.isWritable() && g.From.Reads < raftstore.LevelRecord {
			continue
		}
		if member, _ := basis.Has(g.From.Disk); member || !g.Joins || g.Cluster != m.Cluster() || g.From.Incarnation == 0 {
			continue
		}
		err := r.Add(ctx, g.From.Disk, basis.Members)
		m.logChange(g.From, votes.Standby, err)
		m.learn(selfReport(g, addr)) // for callers that ask about it before the next round
		// After any change but this one, the remaining answers may be from before a removal.
		next, settled := currentLeaderConfig(r)
		if err != nil || !settled || !slices.Equal(next.All(), append(basis.All(), g.From.Disk)) {
			return true
		}
		basis, admitted = next, true
	}
	return admitted
}

// moveVote makes the next change that package votes proposes, and reports whether another may follow soon.
func (m *Membership) moveVote(ctx context.Context, r *replica.Replica, basis leaderConfig, responses map[string]Greeting) (more bool) {
	if m.cfg.Join != "" { // this node does not know the founders, so it cannot tell who should vote
		return false
	}
	policy, agreed := m.votePolicy(responses)
	if !agreed {
		return false
	}
	all := m.assessMembers(ctx, r, policy.Founders, responses)
	for _, s := range policy.Steps(all) {
		if m.checkMajority(m.votersAfter(s), responses) != nil {
			continue
		}
		if s.To == votes.Voter && !m.confirmStaying(ctx, s.ID) {
			return true
		}
		return m.applyStep(ctx, r, s, basis) == nil
	}
	// A server may be about to have the log.
	return slices.ContainsFunc(all, func(s votes.Member) bool { return s.Lagging && !s.Voter })
}

// confirmStaying probes a server again before its promotion, and reports whether it can take a vote. Its response in
// the last round may be a second old, and in a scale-down many servers stop within that time.
func (m *Membership) confirmStaying(ctx context.Context, serverID string) bool {
	addr, _ := m.Address(serverID)
	g := m.probe(ctx, []string{addr})[addr]
	return g.From.Disk == serverID && !g.From.Leaving
}

// assessMembers gathers an assessment, and returns the members in the form that package votes needs.
func (m *Membership) assessMembers(ctx context.Context, r *replica.Replica, founders []string, responses map[string]Greeting) []votes.Member {
	me, registry := m.describe(), m.cfg.Cluster.Registry()
	seat := func(addr string) string {
		if slices.Contains(founders, addr) {
			return addr
		}
		return ""
	}
	var all []votes.Member
	members, gone := m.Members(), map[string]bool{}
	if registry != nil {
		var absent []cluster.Voter
		hurried := m.anyVoterLeaving(responses) && len(m.voters()) > 1 // a lost standby does no harm, and can wait
		for _, s := range m.unresponsive(members, responses) {
			if s.Voter || !hurried {
				absent = append(absent, cluster.Voter{Server: s.Disk, Place: s.Place})
			}
		}
		for i, is := range m.areGone(ctx, absent, responses) {
			gone[absent[i].Server] = is
		}
	}
	for _, s := range members {
		one := votes.Member{ID: s.Disk, Voter: s.Voter, FounderAddress: seat(s.Address), Machine: s.Machine, Zone: s.Zone}
		if s.Disk == me.Disk {
			one.CaughtUp, one.Leaving = true, me.Leaving
			all = slices.Insert(all, 0, one)
			continue
		}
		for addr, g := range responses {
			if g.From.Disk == s.Disk {
				one.CaughtUp, one.Leaving = g.From.Incarnation > 0 && g.From.Committed+maxPromotionLag >= me.Committed, g.From.Leaving
				one.Lagging = !one.CaughtUp
				one.FounderAddress = cmp.Or(seat(addr), one.FounderAddress)
			}
		}
		if !one.CaughtUp && !one.Lagging {
			one.Silent = m.Silent(s.Disk) >= silenceLimit
			if registry != nil {
				one.Lost = gone[s.Disk] || one.Silent && isSuperseded(s, responses[s.Address], m.Cluster())
			} else if g, ok := responses[s.Address]; ok && g.Cluster == m.Cluster() {
				_, voter := r.Members().Has(g.From.Disk)
				one.Lost = !voter
			}
			one.Lost = one.Lost || m.isAbandoned(s)
		}
		all = append(all, one)
	}
	return all
}

// isSuperseded reports whether s is a standby whose node has joined again with another server ID, according to the
// response from its address. The old data directory may still exist, so this never applies to a voter.
func isSuperseded(s Member, g Greeting, cluster string) bool {
	return !s.Voter && g.Cluster == cluster && g.From.Node == s.Node && g.From.Disk != s.Disk
}

// isAbandoned reports whether s is a standby that has been silent long enough to be removed.
func (m *Membership) isAbandoned(s Member) bool { return !s.Voter && m.Silent(s.Disk) >= absenceLimit }

// votersAfter returns the voters that would result from step.
func (m *Membership) votersAfter(s votes.Step) []Member {
	voters := slices.DeleteFunc(m.voters(), func(v Member) bool { return v.Disk == s.ID })
	if s.To == votes.Voter {
		voters = append(voters, Member{Server: m.Server(s.ID)})
	}
	return voters
}

// applyStep executes step. If the voters change, it first writes the old and the new set to the record. If the step
// concerns this server, it only transfers leadership, and leaves the step to the next leader.
func (m *Membership) applyStep(ctx context.Context, r *replica.Replica, s votes.Step, basis leaderConfig) error {
	now, then := m.voters(), m.votersAfter(s)
	term := basis.term
	if s.ID == m.Self() {
		// A leader that takes its own vote away may leave nobody who can be elected.
		if err := r.Yield(ctx, term, ""); err != nil {
			return err
		}
		return granter.ErrNotLeader
	}
	if len(then) != len(now) {
		if err := m.writeVoters(ctx, term, now, then); err != nil {
			return err
		}
	}
	change := r.Remove
	switch s.To {
	case votes.Voter:
		change = r.Promote
	case votes.Standby:
		change = r.Demote
	}
	who := m.Server(s.ID)
	err := change(ctx, s.ID, basis.Members)
	m.logChange(who, s.To, err)
	return err
}

// logChange logs the new role of a server, or the error that prevented the change.
func (m *Membership) logChange(s Server, now votes.Role, err error) {
	if err != nil {
		m.logRetryable("change membership", err)
		return
	}
	m.log.Info("member changed", "id", s.Node, "addr", s.Address, "now", now)
}

// checkMajority rejects a change that results in these voters, unless a majority of them is running. Raft uses a
// configuration before it is committed, and could otherwise neither commit nor undo it.
func (m *Membership) checkMajority(voters []Member, responses map[string]Greeting) error {
	there := map[string]bool{m.Self(): true}
	for _, g := range responses {
		if g.From.Incarnation > 0 { // else its raft has not started
			there[g.From.Disk] = true
		}
	}
	missing := slices.DeleteFunc(slices.Clone(voters), func(s Member) bool { return there[s.Disk] })
	if len(voters)-len(missing) > len(voters)/2 {
		return nil
	}
	return invalidError("members", describeMembers(missing), fmt.Sprintf("a running majority of the %d voters after the change: "+
		"start these nodes, or remove them first", len(voters)))
}

func invalidError(field, value, allowed string) error {
	var f lease.Faults
	f.Add(field, value, allowed)
	return f.Err()
}
