package membership

import "math/bits"

// entry is the last entry of a log. It represents the whole log, because a server that has it has all earlier entries.
type entry struct {
	term, index int8
	voters      set  // the voters of the latest configuration in the log
	configID    int8 // identifies the entry of that configuration
}

func (e entry) newerThan(f entry) bool {
	return e.term > f.term || e.term == f.term && e.index > f.index
}

// The states of a server.
const (
	empty int8 = iota // in no cluster
	gone              // permanently lost, but still named by a log or the record
	member
)

// The progress of an elected server, which may have been deposed without knowing it.
const (
	elected   int8 = 1 + iota
	confirmed      // an entry of its own term is committed, and the latest configuration
	settled        // a configuration that it appended itself is committed too
)

// server is a disk and the process that uses it.
type server struct {
	state         int8
	cluster       int8 // by age; 0 is the latest cluster
	term          int8 // the highest term that it has promised, or leads in
	leaderState   int8
	last          entry
	plannedVoters set // the voters that it is about to append
}

const maxServers = 5

type servers [maxServers]server

// alive returns the members of a cluster that are not gone.
func (s *servers) alive(cluster int8) (all set) {
	for p := range id(maxServers) {
		if s[p].state == member && s[p].cluster == cluster {
			all |= 1 << p
		}
	}
	return all
}

// electors returns the servers that would vote for p, or none if they are no majority. If strict, a server refuses a
// candidate that is not a voter in its own configuration: hashicorp/raft does that, and Ongaro's thesis forbids it. In
// both modes, a server that is not a voter in its own log is never a candidate.
func (s *servers) electors(p id, strict bool) (votes set) {
	c := &s[p]
	if c.state != member || !c.last.voters.has(p) {
		return 0
	}
	for q := range id(maxServers) {
		v := &s[q]
		if v.state == member && v.cluster == c.cluster && c.last.voters.has(q) && !v.last.newerThan(c.last) &&
			(!strict || v.last.voters.has(p)) {
			votes |= 1 << q
		}
	}
	if !c.last.voters.majority(votes) {
		return 0
	}
	return votes
}

// canHaveLeader reports whether the cluster has a leader that can commit, or can elect one.
func (s *servers) canHaveLeader(cluster int8, strict bool) bool {
	for p := range id(maxServers) {
		if s[p].leaderState != 0 && s[p].cluster == cluster && s[p].last.voters.majority(s.followers(p)) {
			return true
		}
	}
	return s.canElect(cluster, strict)
}

// canElect reports whether some server of the cluster can become its leader.
func (s *servers) canElect(cluster int8, strict bool) bool {
	for p := range id(maxServers) {
		if s[p].cluster == cluster && s.electors(p, strict) != 0 {
			return true
		}
	}
	return false
}

// followers returns the servers that still accept the log of the leader p.
func (s *servers) followers(p id) (all set) {
	for q := range id(maxServers) {
		if s[q].state == member && s[q].cluster == s[p].cluster && s[q].term <= s[p].term {
			all |= 1 << q
		}
	}
	return all
}

// elect makes p the leader of a new term with these votes.
func (s *servers) elect(p id, votes set) {
	term := int8(0)
	for q := range id(maxServers) {
		if s[q].cluster == s[p].cluster {
			term = max(term, s[q].term)
		}
	}
	for q := range id(maxServers) {
		if votes.has(q) {
			s[q].term, s[q].leaderState = term+1, 0
		}
	}
	s[p].leaderState = elected
	s[p].append(s[p].last.voters, s[p].last.configID)
}

// newConfigID is the number of a configuration that no log has.
const newConfigID = 100

func (s *server) append(voters set, change int8) {
	s.last = entry{s.term, s.last.index + 1, voters, change}
}

// accepts reports whether q would replace its log with that of the leader p.
func (s *servers) accepts(p, q id) bool {
	return p != q && s[p].leaderState != 0 && s[q].state == member && s[q].cluster == s[p].cluster && s[q].term <= s[p].term &&
		s[q].last != s[p].last
}

func (s *servers) copyLog(p, q id) {
	if s[q].last.configID != s[p].last.configID {
		s[q].plannedVoters = 0 // Raft rejects a change that is not based on the latest configuration
	}
	s[q].last, s[q].term, s[q].leaderState = s[p].last, s[p].term, 0
}

// withLogOf returns the servers that have the same log as p.
func (s *servers) withLogOf(p id) (all set) {
	for q := range id(maxServers) {
		if s[q].state == member && s[q].cluster == s[p].cluster && s[q].last == s[p].last {
			all |= 1 << q
		}
	}
	return all
}

// rankSet is a set of small numbers of which only the order matters. Replacing each number by its rank lets terms and
// logs grow without bound in a finite number of states.
type rankSet uint64

func (o *rankSet) add(n int8) { *o |= 1 << n }

func (o rankSet) rank(n int8) int8 { return int8(bits.OnesCount64(uint64(o) & (1<<n - 1))) }
