package membership

import (
	"cmp"
	"slices"
)

type registryState struct {
	servers
	record          clusterRecord
	committedVoters serverSet // the last committed voters of the latest cluster

	// lateWrite is a write in flight whose sender has timed out. lateWriteBase is the record that it is meant to
	// replace.
	lateWrite, lateWriteBase clusterRecord
}

// clusterRecord is the cluster record. In this model it always names the latest cluster.
type clusterRecord struct {
	written bool
	term    int8 // the term of the leader that wrote it
	voters  [2]serverSet
}

func (r clusterRecord) renumbered(now numbering) clusterRecord {
	a, b := r.voters[0].renumbered(now), r.voters[1].renumbered(now)
	r.voters = [2]serverSet{max(a, b), min(a, b)}
	return r
}

func (r clusterRecord) allVoters() serverSet { return r.voters[0] | r.voters[1] }

// isLost reports whether the record shows that its cluster can never have a leader again.
func (w *registryState) isLost() bool {
	for _, v := range w.record.voters {
		if v != 0 && v.hasMajorityIn(w.presentServers()) {
			return false
		}
	}
	return true
}

// presentServers returns the servers that are not gone.
func (w *registryState) presentServers() (all serverSet) {
	for p := range serverNumber(maxServers) {
		if w.servers[p].state != stateGone {
			all |= 1 << p
		}
	}
	return all
}

// formCluster makes the empty server p form a cluster alone.
func (w *registryState) formCluster(p serverNumber) {
	for q := range serverNumber(maxServers) {
		if w.servers[q].state == stateMember {
			w.servers[q].cluster++
		}
	}
	me := serverSet(1) << p
	w.servers[p] = server{state: stateMember, lastEntry: logEntry{voters: me, configID: newConfigID}}
	w.record, w.committedVoters = clusterRecord{written: true, voters: [2]serverSet{me}}, me
	w.lateWrite, w.lateWriteBase = clusterRecord{}, clusterRecord{}
}

// commit advances each leader whose last entry is stored by a majority. It does so at once, which excludes no behavior,
// because a leader may still be slow to act on the commit.
func (w *registryState) commit(unsettled bool) {
	for p := range serverNumber(maxServers) {
		s := &w.servers[p]
		if s.leaderState != leaderElected || !s.lastEntry.voters.hasMajorityIn(w.serversWithSameLog(p)) {
			continue
		}
		s.leaderState = leaderConfirmed
		if unsettled || s.plannedVoters == 0 {
			s.leaderState = leaderSettled
		}
		if s.cluster == 0 {
			w.committedVoters = s.lastEntry.voters
		}
	}
}

// dropIrrelevant normalizes the details that no longer affect any event.
func (w *registryState) dropIrrelevant() {
	named := w.record.allVoters() | w.lateWrite.allVoters() | w.lateWriteBase.allVoters() | w.committedVoters
	clusters := rankSet(1)
	for p := range serverNumber(maxServers) {
		s := &w.servers[p]
		named |= s.lastEntry.voters | s.plannedVoters
		clusters.add(s.cluster)
	}
	var terms [maxServers]rankSet // by cluster
	for _, r := range []*clusterRecord{&w.record, &w.lateWrite, &w.lateWriteBase} {
		terms[0].add(r.term)
	}
	for p := range serverNumber(maxServers) {
		s := &w.servers[p]
		if s.state == stateGone && !named.has(p) {
			s.state = stateEmpty
		}
		if s.state != stateMember {
			continue
		}
		s.cluster = clusters.rank(s.cluster)
		terms[s.cluster].add(s.term)
		terms[s.cluster].add(s.lastEntry.term)
	}
	for _, r := range []*clusterRecord{&w.record, &w.lateWrite, &w.lateWriteBase} {
		r.term = terms[0].rank(r.term)
	}
	var indexes [maxServers][2*maxServers + 1]rankSet // by cluster and term
	for p := range serverNumber(maxServers) {
		s := &w.servers[p]
		if s.state != stateMember {
			continue
		}
		s.term, s.lastEntry.term = terms[s.cluster].rank(s.term), terms[s.cluster].rank(s.lastEntry.term)
		indexes[s.cluster][s.lastEntry.term].add(s.lastEntry.index)
	}
	was := w.servers
	for p := range serverNumber(maxServers) {
		s := &w.servers[p]
		if s.state != stateMember {
			continue
		}
		s.lastEntry.index = indexes[s.cluster][s.lastEntry.term].rank(s.lastEntry.index)
		s.lastEntry.configID = 0
		for q := serverNumber(0); was[q].state != stateMember || was[q].cluster != s.cluster || was[q].lastEntry.configID != was[p].lastEntry.configID; q++ {
			s.lastEntry.configID = int8(q) + 1 // only the equality of two IDs matters
		}
	}
}

// sortServers renumbers the servers in the order of their states. If two servers tie, equivalent model states may
// remain distinct, which only makes the search slower.
func (w registryState) sortServers(n int) (to registryState, now numbering) {
	var keys [maxServers]uint64
	for p := range serverNumber(n) {
		s := &w.servers[p]
		k := uint64(s.state)
		put := func(v int) { k = k<<4 | uint64(v) }
		put(int(s.cluster))
		put(int(s.term))
		put(int(s.leaderState))
		put(int(s.lastEntry.term))
		put(int(s.lastEntry.index))
		put(s.lastEntry.voters.count())
		put(s.plannedVoters.count())
		var in [5]int
		for i, v := range []serverSet{w.record.voters[0], w.record.voters[1], w.committedVoters, s.lastEntry.voters, s.plannedVoters} {
			if v.has(p) {
				in[i] = 1
			}
		}
		put(in[0] + in[1] + 4*in[2])
		put(in[3] + 2*in[4])
		others := 0
		for q := range serverNumber(n) {
			if w.servers[q].lastEntry.voters.has(p) {
				others++
			}
		}
		put(others)
		keys[p] = k
	}
	now = identityNumbering
	order := [maxServers]serverNumber{0, 1, 2, 3, 4}
	slices.SortStableFunc(order[:n], func(a, b serverNumber) int { return cmp.Compare(keys[b], keys[a]) })
	for i, old := range order[:n] {
		now[old] = serverNumber(i)
	}
	to = w
	for p := range serverNumber(n) {
		s := w.servers[p]
		s.lastEntry.voters, s.plannedVoters = s.lastEntry.voters.renumbered(now), s.plannedVoters.renumbered(now)
		to.servers[now[p]] = s
	}
	to.committedVoters = w.committedVoters.renumbered(now)
	to.record, to.lateWrite, to.lateWriteBase = w.record.renumbered(now), w.lateWrite.renumbered(now), w.lateWriteBase.renumbered(now)
	return to, now
}
