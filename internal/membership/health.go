package membership

import (
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/replica"
)

// contactLimit is how long a message of a leader and its answer may take.
const contactLimit = 2 * time.Second

// Silent returns for how long nothing was heard of a server, at least; 0 while it answers.
// An established leader knows that at once, other nodes after the next round of greetings.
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

// Missing returns the disks of the members that are silent.
func (m *Membership) Missing() []string {
	var all []string
	for _, s := range m.Members() {
		if m.Silent(s.Disk) > 0 {
			all = append(all, s.Disk)
		}
	}
	return all
}

// Problem returns why a server that answers greetings cannot serve its jobs; "" if nothing is known.
// Greetings prove little: they use another connection than Raft and lease calls, and they try
// every address that the server may have.
func (m *Membership) Problem(serverID string) string {
	r, s := m.currentReplica(), m.Server(serverID)
	if s.Problem == "" && serverID != m.Self() && r != nil && r.Served() >= contactLimit && time.Since(r.Contact(serverID)) > m.extendTimeout(contactLimit) {
		return fmt.Sprintf("the leader cannot replicate to it at %q", s.Address)
	}
	return s.Problem
}

// checkLeaderReachable tracks for how long the failure detector has been unable to reach the leader. Raft
// replication runs in the other direction, so a follower can be up to date and still be useless.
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
