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

// caughtUp is how many entries a server may lack to get a vote. One that is far behind
// would lower the number of failures that the cluster survives.
const caughtUp = 256

// maxServers is how many servers a cluster may have. Who answers at an address with another
// disk each time would add one after the other.
const maxServers = 256

// silence is after which time a voter is replaced, if there is another server.
const silence = 10 * time.Second

// absence is after which time a member without a vote is forgotten: nobody may ever say that
// its disk is lost. It joins again when it comes back.
const absence = time.Hour

// mandate is a committed configuration, and a term in which this server led it. The record is written
// in that term. The current one may be a later leader's, whose changes the write would then undo.
type mandate struct {
	replica.Members
	term uint64
}

// mandateOf returns false if this server does not lead, or a change of the members is in flight.
func mandateOf(r *replica.Replica) (mandate, bool) {
	term := r.Stats().Term
	members, settled := r.Settled()
	return mandate{members, term}, settled && r.Serves() && r.Stats().Term == term
}

// lead takes in servers that have come to join, and brings the voters one step nearer to
// what they should be. more says that there may soon be something else to do; an error
// means that this server must not go on. asked were the members when the answers were asked for.
func (m *Membership) lead(ctx context.Context, r *replica.Replica, asked replica.Members, answers map[string]Greeting) (more bool, err error) {
	select {
	case m.deciding <- struct{}{}:
		defer func() { <-m.deciding }()
	default: // an operator changes them
		return true, nil
	}
	basis, settled := mandateOf(r)
	if !settled || basis.Index != asked.Index { // else an answer from before a removal would undo it
		return true, nil
	}
	// A leaving voter has little time, and the registry may be slow. The write that announces the next
	// change also drops the voters from before the last one, so no other request has to come first.
	if m.voterLeaves(answers) {
		if m.admit(ctx, r, basis, answers) || m.moveVote(ctx, r, basis, answers) {
			return true, nil
		}
		if now, settled := mandateOf(r); !settled || now.Index != basis.Index { // the change may yet take effect
			return true, nil
		}
		return false, m.keepRecord(ctx, basis)
	}
	if err := m.keepRecord(ctx, basis); err != nil {
		return false, err
	}
	if m.admit(ctx, r, basis, answers) {
		return true, nil
	}
	// Without the record no vote changes, and all leases continue.
	return m.hasRecord() && m.moveVote(ctx, r, basis, answers), nil
}

// keepRecord brings the record up to date, and notes whether that worked. It returns only fatal errors.
func (m *Membership) keepRecord(ctx context.Context, basis mandate) error {
	began := time.Now()
	err := m.write(ctx, basis.term, m.voters())
	if fatal(err) {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unkept.noteSince(err, began)
	return nil
}

// hasRecord reports whether the last keepRecord worked.
func (m *Membership) hasRecord() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.unkept.why == nil
}

// voterLeaves reports whether a voter, possibly this server, waits to give up its vote.
func (m *Membership) voterLeaves(answers map[string]Greeting) bool {
	leaving := map[string]bool{m.Self(): m.me().Leaving}
	for _, g := range answers {
		leaving[g.From.Disk] = g.From.Leaving
	}
	return slices.ContainsFunc(m.voters(), func(s Member) bool { return leaving[s.Disk] })
}

// admit makes standbys of the servers that have come to join, and reports whether there were any.
func (m *Membership) admit(ctx context.Context, r *replica.Replica, basis mandate, answers map[string]Greeting) (admitted bool) {
	for addr, g := range answers {
		// A server that joins has just read the record. If it can relay, the leader can write through it.
		if len(basis.All()) >= maxServers || !m.hasRecord() && g.From.Reads < raftstore.LevelRecord {
			continue
		}
		if member, _ := basis.Has(g.From.Disk); member || !g.Joins || g.Cluster != m.Cluster() || g.From.Incarnation == 0 {
			continue
		}
		err := r.Add(ctx, g.From.Disk, basis.Members)
		m.changed(g.From, votes.Standby, err)
		m.learn(ownWord(g, addr)) // for callers that ask about it before the next round
		// After any change but this one, the remaining answers may be from before a removal.
		next, settled := mandateOf(r)
		if err != nil || !settled || !slices.Equal(next.All(), append(basis.All(), g.From.Disk)) {
			return true
		}
		basis, admitted = next, true
	}
	return admitted
}

// moveVote makes the next change of the members, and reports whether there may soon be another.
func (m *Membership) moveVote(ctx context.Context, r *replica.Replica, basis mandate, answers map[string]Greeting) (more bool) {
	if m.cfg.Join != "" { // this node does not know the founders, so it cannot tell who should vote
		return false
	}
	policy, agreed := m.policy(answers)
	if !agreed {
		return false
	}
	all := m.standings(ctx, r, policy.Founders, answers)
	for _, s := range policy.Steps(all) {
		if m.majority(m.after(s), answers) != nil {
			continue
		}
		if s.To == votes.Voter && !m.stays(ctx, s.Disk) {
			return true
		}
		return m.change(ctx, r, s, basis) == nil
	}
	// A server may be about to have the log.
	return slices.ContainsFunc(all, func(s votes.Member) bool { return s.Late && !s.Voter })
}

// stays asks a server once more whether it can take a vote. Its answer in the last round may be a
// second old, and in a scale-down many servers stop within that time.
func (m *Membership) stays(ctx context.Context, disk string) bool {
	addr, _ := m.Address(disk)
	g := m.greet(ctx, []string{addr})[addr]
	return g.From.Disk == disk && !g.From.Leaving
}

// standings tells who of the members is there, this server first.
//
// With a registry that knows which disks are lost. Without one, a disk is lost when it does
// not answer and a server without a vote does at its address: somebody gave the node an
// empty one.
func (m *Membership) standings(ctx context.Context, r *replica.Replica, founders []string, answers map[string]Greeting) []votes.Member {
	me, registry := m.me(), m.cfg.Cluster.Registry()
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
		hurried := m.voterLeaves(answers) && len(m.voters()) > 1 // a lost standby does no harm, and can wait
		for _, s := range m.absent(members, answers) {
			if s.Voter || !hurried {
				absent = append(absent, cluster.Voter{Server: s.Disk, Place: s.Place})
			}
		}
		for i, is := range m.areGone(ctx, absent, answers) {
			gone[absent[i].Server] = is
		}
	}
	for _, s := range members {
		one := votes.Member{Disk: s.Disk, Voter: s.Voter, Seat: seat(s.Address), Machine: s.Machine, Zone: s.Zone}
		if s.Disk == me.Disk {
			one.Here, one.Leaving = true, me.Leaving
			all = slices.Insert(all, 0, one)
			continue
		}
		for addr, g := range answers {
			if g.From.Disk == s.Disk {
				one.Here, one.Leaving = g.From.Incarnation > 0 && g.From.Committed+caughtUp >= me.Committed, g.From.Leaving
				one.Late = !one.Here
				one.Seat = cmp.Or(seat(addr), one.Seat)
			}
		}
		if !one.Here && !one.Late {
			one.Silent = m.Silent(s.Disk) >= silence
			if registry != nil {
				one.Lost = gone[s.Disk] || one.Silent && superseded(s, answers[s.Address], m.Cluster())
			} else if g, ok := answers[s.Address]; ok && g.Cluster == m.Cluster() {
				_, voter := r.Members().Has(g.From.Disk)
				one.Lost = !voter
			}
			one.Lost = one.Lost || m.staysAway(s)
		}
		all = append(all, one)
	}
	return all
}

// superseded reports whether s is a standby whose node has joined again with another disk, according
// to the response g from its address. The old disk may still exist, so this never applies to a voter.
func superseded(s Member, g Greeting, cluster string) bool {
	return !s.Voter && g.Cluster == cluster && g.From.Node == s.Node && g.From.Disk != s.Disk
}

// staysAway reports whether s is no use to anybody, and may be forgotten.
func (m *Membership) staysAway(s Member) bool { return !s.Voter && m.Silent(s.Disk) >= absence }

// after returns who votes when s is done.
func (m *Membership) after(s votes.Step) []Member {
	voters := slices.DeleteFunc(m.voters(), func(v Member) bool { return v.Disk == s.Disk })
	if s.To == votes.Voter {
		voters = append(voters, Member{Server: m.Server(s.Disk)})
	}
	return voters
}

// change carries out s, which the record knows first.
func (m *Membership) change(ctx context.Context, r *replica.Replica, s votes.Step, basis mandate) error {
	now, then := m.voters(), m.after(s)
	term := basis.term
	if s.Disk == m.Self() {
		// A leader that takes its own vote away may leave nobody who can be elected.
		if err := r.Yield(ctx, term, ""); err != nil {
			return err
		}
		return granter.ErrNotLeader
	}
	if len(then) != len(now) {
		if err := m.write(ctx, term, now, then); err != nil {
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
	who := m.Server(s.Disk)
	err := change(ctx, s.Disk, basis.Members)
	m.changed(who, s.To, err)
	return err
}

// changed logs what a server is from now on, if no error came of it.
func (m *Membership) changed(s Server, now votes.Role, err error) {
	if err != nil {
		m.try("change membership", err)
		return
	}
	m.log.Info("member changed", "id", s.Node, "addr", s.Address, "now", now)
}

// majority refuses a change after which these would be the voters, unless a majority
// of them is there: raft uses a change before it is committed, and could neither
// commit it nor take it back.
func (m *Membership) majority(voters []Member, answers map[string]Greeting) error {
	there := map[string]bool{m.Self(): true}
	for _, g := range answers {
		if g.From.Incarnation > 0 { // else its raft has not started
			there[g.From.Disk] = true
		}
	}
	missing := slices.DeleteFunc(slices.Clone(voters), func(s Member) bool { return there[s.Disk] })
	if len(voters)-len(missing) > len(voters)/2 {
		return nil
	}
	return invalid("members", names(missing), fmt.Sprintf("a running majority of the %d voters after the change: "+
		"start these nodes, or remove them first", len(voters)))
}

func invalid(field, value, allowed string) error {
	var f lease.Faults
	f.Add(field, value, allowed)
	return f.Err()
}
