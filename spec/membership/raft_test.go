package membership

import "math/bits"

// logEntry is the last entry of a log. It represents the whole log, because a server that has it has all earlier
// entries.
type logEntry struct {
	term, index int8
	voters      serverSet // the voters of the latest configuration in the log
	configID    int8      // identifies the entry of that configuration
}

func (e logEntry) newerThan(f logEntry) bool {
	return e.term > f.term || (e.term == f.term && e.index > f.index)
}

// The states of a server.
const (
	stateEmpty int8 = iota // in no cluster
	stateGone              // permanently lost, but still named by a log or the record
	stateMember
)

// The values of server.leaderState: how far an elected server has progressed. It may have been deposed without knowing
// it.
const (
	leaderElected   int8 = 1 + iota
	leaderConfirmed      // an entry of its own term and the latest configuration are committed
	leaderSettled        // a configuration that it appended itself is committed too
)

// server is a disk and the process that uses it.
type server struct {
	state         int8
	cluster       int8 // index of its cluster by age; 0 is the latest cluster
	term          int8 // the highest term in which it has voted, followed or led
	leaderState   int8
	lastEntry     logEntry
	plannedVoters serverSet // the voters that it is about to append
}

const maxServers = 5

type servers [maxServers]server

// aliveMembers returns the members of a cluster that are not gone.
func (s *servers) aliveMembers(cluster int8) (all serverSet) {
	for p := range serverNumber(maxServers) {
		if s[p].state == stateMember && s[p].cluster == cluster {
			all |= 1 << p
		}
	}
	return all
}

// electors returns the servers that would vote for p, or the empty set if they are not a majority. If strict is true, a
// server refuses a candidate that is not a voter in the server's own configuration. hashicorp/raft does that, although
// Ongaro's thesis forbids it. In both modes, a server that is not a voter in its own log is never a candidate.
func (s *servers) electors(p serverNumber, strict bool) (votes serverSet) {
	c := &s[p]
	if c.state != stateMember || !c.lastEntry.voters.has(p) {
		return 0
	}
	for q := range serverNumber(maxServers) {
		v := &s[q]
		if v.state == stateMember && v.cluster == c.cluster && c.lastEntry.voters.has(q) && !v.lastEntry.newerThan(c.lastEntry) &&
			(!strict || v.lastEntry.voters.has(p)) {
			votes |= 1 << q
		}
	}
	if !c.lastEntry.voters.hasMajorityIn(votes) {
		return 0
	}
	return votes
}

// canHaveLeader reports whether the cluster has a leader that can commit, or can elect one.
func (s *servers) canHaveLeader(cluster int8, strict bool) bool {
	for p := range serverNumber(maxServers) {
		if s[p].leaderState != 0 && s[p].cluster == cluster && s[p].lastEntry.voters.hasMajorityIn(s.followers(p)) {
			return true
		}
	}
	return s.canElect(cluster, strict)
}

// canElect reports whether some server of the cluster can become its leader.
func (s *servers) canElect(cluster int8, strict bool) bool {
	for p := range serverNumber(maxServers) {
		if s[p].cluster == cluster && s.electors(p, strict) != 0 {
			return true
		}
	}
	return false
}

// followers returns the servers that still accept the log of the leader p.
func (s *servers) followers(p serverNumber) (all serverSet) {
	for q := range serverNumber(maxServers) {
		if s[q].state == stateMember && s[q].cluster == s[p].cluster && s[q].term <= s[p].term {
			all |= 1 << q
		}
	}
	return all
}

// elect makes p the leader of a new term with these votes.
func (s *servers) elect(p serverNumber, votes serverSet) {
	term := int8(0)
	for q := range serverNumber(maxServers) {
		if s[q].cluster == s[p].cluster {
			term = max(term, s[q].term)
		}
	}
	for q := range serverNumber(maxServers) {
		if votes.has(q) {
			s[q].term, s[q].leaderState = term+1, 0
		}
	}
	s[p].leaderState = leaderElected
	s[p].append(s[p].lastEntry.voters, s[p].lastEntry.configID)
}

// newConfigID is a configuration ID that is not yet in any log.
const newConfigID = 100

func (s *server) append(voters serverSet, change int8) {
	s.lastEntry = logEntry{s.term, s.lastEntry.index + 1, voters, change}
}

// acceptsLog reports whether q would replace its log with that of the leader p.
func (s *servers) acceptsLog(p, q serverNumber) bool {
	return p != q && s[p].leaderState != 0 && s[q].state == stateMember && s[q].cluster == s[p].cluster && s[q].term <= s[p].term &&
		s[q].lastEntry != s[p].lastEntry
}

func (s *servers) copyLog(p, q serverNumber) {
	if s[q].lastEntry.configID != s[p].lastEntry.configID {
		s[q].plannedVoters = 0 // Raft rejects a change that is not based on the latest configuration
	}
	s[q].lastEntry, s[q].term, s[q].leaderState = s[p].lastEntry, s[p].term, 0
}

// serversWithSameLog returns the servers that have the same log as p.
func (s *servers) serversWithSameLog(p serverNumber) (all serverSet) {
	for q := range serverNumber(maxServers) {
		if s[q].state == stateMember && s[q].cluster == s[p].cluster && s[q].lastEntry == s[p].lastEntry {
			all |= 1 << q
		}
	}
	return all
}

// rankSet is a set of small numbers, such as terms, for which only the relative order matters. Replacing each number by
// its rank keeps the number of model states finite, although terms and logs grow without bound.
type rankSet uint64

func (o *rankSet) add(n int8) { *o |= 1 << n }

func (o rankSet) rank(n int8) int8 { return int8(bits.OnesCount64(uint64(o) & (1<<n - 1))) }
