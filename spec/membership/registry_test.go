package membership

// registryModel models a cluster that forms through a cluster record: one value outside the servers, which is changed
// by compare-and-swap.
type registryModel struct {
	servers       int // how many exist at one time; a new one appears when an old one is gone and no longer named
	initialVoters set // the voters of a cluster that exists in the initial state

	// Each of these fields leaves out or alters one rule, or adds a fault.
	silenceIsLoss      bool // silence counts as gone
	recordAfterCommit  bool // a change is recorded after it is committed, and not before
	recordOnlyNew      bool // the new voters are recorded without the old ones
	recordUncommitted  bool // a leader records the voters in its log before they are committed
	ignoreTerm         bool // a write ignores the term in the record
	lateWrites         bool // a write may arrive late
	compareByValue     bool // a late write succeeds if the record has changed and then changed back
	writeUnsettled     bool // a leader writes before a configuration of its own is committed
	overlapChanges     bool // a leader decides on a new change although an earlier one may still be appended
	demoteSelf         bool // a leader removes its own vote
	sendUncommitted    bool // a server without a vote receives uncommitted entries
	strictVoting       bool // as in hashicorp/raft, a server refuses candidates that are not voters in its own log
	ignoreNewerLogs    bool // a survivor resets its disk although other servers have newer logs
	promotedLearnsLast bool // a promoted server learns of its vote only after all other voters, or after the commit
	neverReset         bool // a survivor never resets its disk
}

// start returns a state without a cluster or, if r.initialVoters is set, one in which server 1 leads and server 0 does
// not know that it was deposed.
func (r registryModel) start() (w registryState) {
	if r.initialVoters == 0 {
		return w
	}
	for p := range id(maxServers) {
		if r.initialVoters.has(p) {
			w.servers[p] = server{state: member, term: 2, last: entry{term: 2, voters: r.initialVoters, configID: 2}}
		}
	}
	w.servers[0].term, w.servers[0].last.term, w.servers[0].last.configID = 1, 1, 1
	w.servers[0].leaderState, w.servers[1].leaderState = settled, settled
	w.record, w.committedVoters = record{written: true, term: 1, voters: [2]set{r.initialVoters}}, r.initialVoters
	return w
}

func (r registryModel) next(w registryState, emit func(registryState, string, ...any)) {
	add := func(to registryState, event string, args ...any) {
		to.commit(r.writeUnsettled)
		emit(to, event, args...)
	}
	if w.lateWrite.written && w.lateWriteBase == w.record {
		to := w
		to.record, to.lateWrite, to.lateWriteBase = w.lateWrite, record{}, record{}
		add(to, "the late record arrives: %v and %v", w.lateWrite.voters[0], w.lateWrite.voters[1])
	}
	for p := range id(r.servers) {
		s := &w.servers[p]
		if s.state == gone {
			continue
		}
		to := w
		to.servers[p] = server{state: gone}
		add(to, "%d is gone with its disk", p)
		if s.state == empty && (!w.record.written || w.isLost() || r.silenceIsLoss) {
			to := w
			to.form(p)
			add(to, "%d finds %v and %v in the record and forms a cluster", p, w.record.voters[0], w.record.voters[1])
		}
		if s.state != member {
			continue
		}
		if votes := s.last.voters; w.electors(p, r.strictVoting) != 0 {
			all := w.electors(p, r.strictVoting)
			for some := set(1); some <= all; some++ {
				if some&^all == 0 && some.has(p) && votes.majority(some) && 2*(some.count()-1) <= votes.count() {
					to := w
					to.elect(p, some)
					if !r.writeUnsettled && s.plannedVoters == 0 {
						to.servers[p].last.configID = newConfigID // immediately, because no event can come in between
					}
					add(to, "%d is elected by %v; its log has the voters %v", p, some, votes)
				}
			}
		}
		if s.leaderState != 0 {
			r.lead(w, p, add)
		}
	}
}

// lead adds the events of server p, which leads or does not know that it was deposed.
func (r registryModel) lead(w registryState, p id, add func(registryState, string, ...any)) {
	s := &w.servers[p]
	voters := s.last.voters
	for q := range id(r.servers) {
		if w.accepts(p, q) && r.sends(&w, p, q) {
			to := w
			to.copyLog(p, q)
			add(to, "%d stores the log of %d, with the voters %v", q, p, voters)
		}
	}
	if s.leaderState == elected {
		if r.recordUncommitted && s.cluster == 0 && w.record.term <= s.term && s.plannedVoters == 0 {
			r.write(w, w, p, voters, 0, add)
		}
		return
	}
	if s.plannedVoters != 0 {
		to := w
		to.servers[p].append(s.plannedVoters, newConfigID)
		to.servers[p].leaderState, to.servers[p].plannedVoters = elected, 0
		add(to, "%d appends the voters %v", p, s.plannedVoters)
	}
	if s.leaderState == confirmed {
		to := w
		to.servers[p].append(voters, newConfigID)
		to.servers[p].leaderState, to.servers[p].plannedVoters = elected, 0
		add(to, "%d appends the voters %v, unchanged", p, voters)
		return
	}
	if w.servers[p].cluster != 0 || !r.ignoreTerm && w.record.term > s.term || s.plannedVoters != 0 && !r.overlapChanges {
		return
	}
	r.write(w, w, p, voters, 0, add)
	if s.plannedVoters != 0 {
		return
	}
	for q := range id(r.servers) {
		r.plan(w, p, q, add)
	}
}

// sends reports whether p sends its log to q yet. A server without a vote receives only committed entries: it cannot be
// elected, and would refuse candidates with a shorter log than its own.
func (r registryModel) sends(w *registryState, p, q id) bool {
	voters := w.servers[p].last.voters
	switch {
	case w.servers[p].leaderState != elected || r.sendUncommitted:
		return true
	case r.promotedLearnsLast && !w.servers[q].last.voters.has(q):
		return voters&w.present()&^(1<<q)&^w.withLogOf(p) == 0
	}
	return voters.has(q)
}

// plan adds the event in which p decides to promote or demote q, and records that.
func (r registryModel) plan(w registryState, p, q id, add func(registryState, string, ...any)) {
	s, me := &w.servers[p], set(1)<<q
	voters := s.last.voters
	next := voters ^ me
	to := w
	if n := &to.servers[q]; n.state == empty {
		*n = server{state: member, last: s.last} // it joins and catches up first
	}
	alive := to.alive(0)
	if next == 0 || q == p && !r.demoteSelf || next.has(q) && !alive.has(q) || !next.majority(alive) {
		return
	}
	to.servers[p].plannedVoters = next
	switch {
	case r.recordAfterCommit:
		add(to, "%d decides on the voters %v", p, next)
		return
	case r.recordOnlyNew:
		r.write(w, to, p, next, 0, add)
	default:
		r.write(w, to, p, voters, next, add)
	}
}

// write adds the events in which p writes the sets a and b to the record. The next state is based on to if the write
// arrives at once, and on w if it is late.
func (r registryModel) write(w, to registryState, p id, a, b set, add func(registryState, string, ...any)) {
	next := record{written: true, term: w.servers[p].term, voters: [2]set{max(a, b), min(a, b)}}
	to.record = next
	if !r.compareByValue {
		to.lateWrite, to.lateWriteBase = record{}, record{}
	}
	add(to, "%d records %v and %v", p, a, b)
	if r.lateWrites && !w.lateWrite.written && next != w.record {
		w.lateWrite, w.lateWriteBase = next, w.record
		add(w, "%d sends a record with %v and %v, and gets no response", p, a, b)
	}
}

func (r registryModel) normalize(w registryState) (registryState, numbering) {
	w.dropIrrelevant()
	return w.sorted(r.servers)
}
