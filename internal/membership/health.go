package membership

import (
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/replica"
)

// contactLimit is the longest time that a leader's message and its response may take.
const contactLimit = 2 * time.Second

// SilentFor returns a lower bound on the time since a server last responded, or 0 while it responds. An established
// leader notices silence at once, and other nodes after their next round of probes.
func (m *Membership) Silent(serverID string) time.Duration {
	r, self := m.currentReplica(), m.Self()
	var contact time.Time
	if r != nil {
		contact = r.Contact(serverID)
		if serverID != self && serverID == r.Leader() {
			contact = r.Stats().LastContact
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	heard, due := m.lastHeard[serverID], m.lastFullRound
	if contact.After(heard) {
		heard = contact
	}
	if r != nil && r.Served() >= contactLimit {
		due = time.Now().Add(-m.extendTimeout(contactLimit))
	}
	if serverID == self || !heard.Before(due) {
		return 0
	}
	if heard.Before(m.startedAt) {
		heard = m.startedAt
	}
	return time.Since(heard)
}

// SilentMembers returns the server IDs of the members that do not respond.
func (m *Membership) Missing() []string {
	var all []string
	for _, s := range m.Members() {
		if m.Silent(s.Disk) > 0 {
			all = append(all, s.Disk)
		}
	}
	return all
}

// Problem returns why a server that responds to probes cannot serve its jobs, or "" if no problem is known.
func (m *Membership) Problem(serverID string) string {
	r, s := m.currentReplica(), m.Server(serverID)
	if s.Problem == "" && serverID != m.Self() && r != nil && r.Served() >= contactLimit && time.Since(r.Contact(serverID)) > m.extendTimeout(contactLimit) {
		return fmt.Sprintf("the leader cannot replicate to it at %q", s.Address)
	}
	return s.Problem
}

// checkLeaderReachable returns an error if the failure detector cannot reach the leader. Raft replication runs in the
// other direction, so a follower can be up to date and still be unable to forward calls.
func (m *Membership) checkLeaderReachable(r *replica.Replica) {
	var problem error
	if leader := r.UnreachableLeader(); leader != "" {
		s := m.Server(leader)
		problem = fmt.Errorf("it cannot reach its leader %s at %q", s.Node, s.Address)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaderUnreachable.observe(problem)
}

// ownProblem returns what noteLink has found, once it has lasted. m.mu is held.
func (m *Membership) ownProblem() string {
	if m.leaderUnreachable.duration() < m.extendTimeout(probeInterval) {
		return ""
	}
	return m.leaderUnreachable.err.Error()
}
