package membership

import (
	"cmp"
	"slices"
)

type registryState struct {
	servers
	record          record
	committedVoters set // the last committed voters of the latest cluster

	// A write in flight whose sender no longer waits for it, and the record that it is meant to replace.
	lateWrite, lateWriteBase record
}

// record is the cluster record. In this model it always names the latest cluster.
type record struct {
	written bool
	term    int8 // of its writer
	voters  [2]set
}

func (r record) renumbered(now numbering) record {
	a, b := r.voters[0].renumbered(now), r.voters[1].renumbered(now)
	r.voters = [2]set{max(a, b), min(a, b)}
	return r
}

func (r record) allVoters() set { return r.voters[0] | r.voters[1] }

// isLost reports whether the record shows that its cluster can never have a leader again.
func (w *registryState) isLost() bool {
	for _, v := range w.record.voters {
		if v != 0 && v.majority(w.present()) {
			return false
		}
	}
	return true
}

// present returns the servers that are not gone.
func (w *registryState) present() (all set) {
	for p := range id(maxServers) {
		if w.servers[p].state != gone {
			all |= 1 << p
		}
	}
	return all
}

// form makes the empty server p form a cluster alone.
func (w *registryState) form(p id) {
	for q := range id(maxServers) {
		if w.servers[q].state == member {
			w.servers[q].cluster++
		}
	}
	me := set(1) << p
	w.servers[p] = server{state: member, last: entry{voters: me, configID: newConfigID}}
	w.record, w.committedVoters = record{written: true, voters: [2]set{me}}, me
	w.lateWrite, w.lateWriteBase = record{}, record{}
}

// commit informs the leaders of what is committed. They may be slow to act on it, so informing them at once excludes no
// behavior.
func (w *registryState) commit(unsettled bool) {
	for p := range id(maxServers) {
		s := &w.servers[p]
		if s.leaderState != elected || !s.last.voters.majority(w.withLogOf(p)) {
			continue
		}
		s.leaderState = confirmed
		if unsettled || s.plannedVoters == 0 {
			s.leaderState = settled
		}
		if s.cluster == 0 {
			w.committedVoters = s.last.voters
		}
	}
}

// dropIrrelevant normalizes the details that no longer affect any event.
func (w *registryState) dropIrrelevant() {
	named := w.record.allVoters() | w.lateWrite.allVoters() | w.lateWriteBase.allVoters() | w.committedVoters
	clusters := rankSet(1)
	for p := range id(maxServers) {
		s := &w.servers[p]
		named |= s.last.voters | s.plannedVoters
		clusters.add(s.cluster)
	}
	var terms [maxServers]rankSet // by cluster
	for _, r := range []*record{&w.record, &w.lateWrite, &w.lateWriteBase} {
		terms[0].add(r.term)
	}
	for p := range id(maxServers) {
		s := &w.servers[p]
		if s.state == gone && !named.has(p) {
			s.state = empty
		}
		if s.state != member {
			continue
		}
		s.cluster = clusters.rank(s.cluster)
		terms[s.cluster].add(s.term)
		terms[s.cluster].add(s.last.term)
	}
	for _, r := range []*record{&w.record, &w.lateWrite, &w.lateWriteBase} {
		r.term = terms[0].rank(r.term)
	}
	var indexes [maxServers][2*maxServers + 1]rankSet // by cluster and term
	for p := range id(maxServers) {
		s := &w.servers[p]
		if s.state != member {
			continue
		}
		s.term, s.last.term = terms[s.cluster].rank(s.term), terms[s.cluster].rank(s.last.term)
		indexes[s.cluster][s.last.term].add(s.last.index)
	}
	was := w.servers
	for p := range id(maxServers) {
		s := &w.servers[p]
		if s.state != member {
			continue
		}
		s.last.index = indexes[s.cluster][s.last.term].rank(s.last.index)
		s.last.configID = 0
		for q := id(0); was[q].state != member || was[q].cluster != s.cluster || was[q].last.configID != was[p].last.configID; q++ {
			s.last.configID = int8(q) + 1 // only whether two are the same matters
		}
	}
}

// sorted renumbers the servers by their state. If two servers compare equal, equivalent states may remain distinct,
// which only costs time.
func (w registryState) sorted(n int) (to registryState, now numbering) {
	var keys [maxServers]uint64
	for p := range id(n) {
		s := &w.servers[p]
		k := uint64(s.state)
		put := func(v int) { k = k<<4 | uint64(v) }
		put(int(s.cluster))
		put(int(s.term))
		put(int(s.leaderState))
		put(int(s.last.term))
		put(int(s.last.index))
		put(s.last.voters.count())
		put(s.plannedVoters.count())
		var in [5]int
		for i, v := range []set{w.record.voters[0], w.record.voters[1], w.committedVoters, s.last.voters, s.plannedVoters} {
			if v.has(p) {
				in[i] = 1
			}
		}
		put(in[0] + in[1] + 4*in[2])
		put(in[3] + 2*in[4])
		others := 0
		for q := range id(n) {
			if w.servers[q].last.voters.has(p) {
				others++
			}
		}
		put(others)
		keys[p] = k
	}
	now = unchanged
	order := [maxServers]id{0, 1, 2, 3, 4}
	slices.SortStableFunc(order[:n], func(a, b id) int { return cmp.Compare(keys[b], keys[a]) })
	for i, old := range order[:n] {
		now[old] = id(i)
	}
	to = w
	for p := range id(n) {
		s := w.servers[p]
		s.last.voters, s.plannedVoters = s.last.voters.renumbered(now), s.plannedVoters.renumbered(now)
		to.servers[now[p]] = s
	}
	to.committedVoters = w.committedVoters.renumbered(now)
	to.record, to.lateWrite, to.lateWriteBase = w.record.renumbered(now), w.lateWrite.renumbered(now), w.lateWriteBase.renumbered(now)
	return to, now
}
