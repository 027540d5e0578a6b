package membership

// registryModel models a cluster that forms through a cluster record: one value outside the servers, which is changed
// by compare-and-swap.
type registryModel struct {
	servers       int       // the number of servers; a gone server's number is reused once nothing refers to it
	initialVoters serverSet // the voters of a cluster that exists in the initial state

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
	for p := range serverNumber(maxServers) {
		if r.initialVoters.has(p) {
			w.servers[p] = server{state: stateMember, term: 2, lastEntry: logEntry{term: 2, voters: r.initialVoters, configID: 2}}
		}
	}
	w.servers[0].term, w.servers[0].lastEntry.term, w.servers[0].lastEntry.configID = 1, 1, 1
	w.servers[0].leaderState, w.servers[1].leaderState = leaderSettled, leaderSettled
	w.record, w.committedVoters = clusterRecord{written: true, term: 1, voters: [2]serverSet{r.initialVoters}}, r.initialVoters
	return w
}

func (r registryModel) next(w registryState, emit func(registryState, string, ...any)) {
	add := func(to registryState, event string, args ...any) {
		to.commit(r.writeUnsettled)
		emit(to, event, args...)
	}
	if w.lateWrite.written && w.lateWriteBase == w.record {
		to := w
		to.record, to.lateWrite, to.lateWriteBase = w.lateWrite, clusterRecord{}, clusterRecord{}
		add(to, "the late record arrives: %v and %v", w.lateWrite.voters[0], w.lateWrite.voters[1])
	}
	for p := range serverNumber(r.servers) {
		s := &w.servers[p]
		if s.state == stateGone {
			continue
		}
		to := w
		to.servers[p] = server{state: stateGone}
		add(to, "%d is gone with its disk", p)
		if s.state == stateEmpty && (!w.record.written || w.isLost() || r.silenceIsLoss) {
			to := w
			to.formCluster(p)
			add(to, "%d finds %v and %v in the record and forms a cluster", p, w.record.voters[0], w.record.voters[1])
		}
		if s.state != stateMember {
			continue
		}
		if votes := s.lastEntry.voters; w.electors(p, r.strictVoting) != 0 {
			all := w.electors(p, r.strictVoting)
			for some := serverSet(1); some <= all; some++ {
				if some&^all == 0 && some.has(p) && votes.hasMajorityIn(some) && 2*(some.count()-1) <= votes.count() {
					to := w
					to.elect(p, some)
					if !r.writeUnsettled && s.plannedVoters == 0 {
						// Append a configuration at once, because no event can come in between.
						to.servers[p].lastEntry.configID = newConfigID
					}
					add(to, "%d is elected by %v; its log has the voters %v", p, some, votes)
				}
			}
		}
		if s.leaderState != 0 {
			r.addLeaderEvents(w, p, add)
		}
	}
}

// addLeaderEvents adds the events of server p, which leads or does not know that it was deposed.
func (r registryModel) addLeaderEvents(w registryState, p serverNumber, add func(registryState, string, ...any)) {
	s := &w.servers[p]
	voters := s.lastEntry.voters
	for q := range serverNumber(r.servers) {
		if w.acceptsLog(p, q) && r.maySendLog(&w, p, q) {
			to := w
			to.copyLog(p, q)
			add(to, "%d stores the log of %d, with the voters %v", q, p, voters)
		}
	}
	if s.leaderState == leaderElected {
		if r.recordUncommitted && s.cluster == 0 && w.record.term <= s.term && s.plannedVoters == 0 {
			r.addRecordWriteEvents(w, w, p, voters, 0, add)
		}
		return
	}
	if s.plannedVoters != 0 {
		to := w
		to.servers[p].append(s.plannedVoters, newConfigID)
		to.servers[p].leaderState, to.servers[p].plannedVoters = leaderElected, 0
		add(to, "%d appends the voters %v", p, s.plannedVoters)
	}
	if s.leaderState == leaderConfirmed {
		to := w
		to.servers[p].append(voters, newConfigID)
		to.servers[p].leaderState, to.servers[p].plannedVoters = leaderElected, 0
		add(to, "%d appends the voters %v, unchanged", p, voters)
		return
	}
	if w.servers[p].cluster != 0 || (!r.ignoreTerm && w.record.term > s.term) || (s.plannedVoters != 0 && !r.overlapChanges) {
		return
	}
	r.addRecordWriteEvents(w, w, p, voters, 0, add)
	if s.plannedVoters != 0 {
		return
	}
	for q := range serverNumber(r.servers) {
		r.planVoteChange(w, p, q, add)
	}
}

// maySendLog reports whether the leader p may send its current log to q. A server without a vote receives only
// committed entries, because it cannot be elected itself, and would refuse candidates with a shorter log than its own.
func (r registryModel) maySendLog(w *registryState, p, q serverNumber) bool {
	voters := w.servers[p].lastEntry.voters
	switch {
	case w.servers[p].leaderState != leaderElected || r.sendUncommitted:
		return true
	case r.promotedLearnsLast && !w.servers[q].lastEntry.voters.has(q):
		return voters&w.presentServers()&^(1<<q)&^w.serversWithSameLog(p) == 0
	}
	return voters.has(q)
}

// planVoteChange adds the event in which the leader p decides to promote or demote q, and writes that change to the
// cluster record.
func (r registryModel) planVoteChange(w registryState, p, q serverNumber, add func(registryState, string, ...any)) {
	s, me := &w.servers[p], serverSet(1)<<q
	voters := s.lastEntry.voters
	next := voters ^ me
	to := w
	if n := &to.servers[q]; n.state == stateEmpty {
		*n = server{state: stateMember, lastEntry: s.lastEntry} // it joins and catches up first
	}
	alive := to.aliveMembers(0)
	if next == 0 || (q == p && !r.demoteSelf) || (next.has(q) && !alive.has(q)) || !next.hasMajorityIn(alive) {
		return
	}
	to.servers[p].plannedVoters = next
	switch {
	case r.recordAfterCommit:
		add(to, "%d decides on the voters %v", p, next)
		return
	case r.recordOnlyNew:
		r.addRecordWriteEvents(w, to, p, next, 0, add)
	default:
		r.addRecordWriteEvents(w, to, p, voters, next, add)
	}
}

// addRecordWriteEvents adds the events in which p writes the voter sets a and b to the cluster record. If the write
// arrives at once, the next state is derived from to. If the write is delayed, the next state is derived from w.
func (r registryModel) addRecordWriteEvents(w, to registryState, p serverNumber, a, b serverSet, add func(registryState, string, ...any)) {
	next := clusterRecord{written: true, term: w.servers[p].term, voters: [2]serverSet{max(a, b), min(a, b)}}
	to.record = next
	if !r.compareByValue {
		to.lateWrite, to.lateWriteBase = clusterRecord{}, clusterRecord{}
	}
	add(to, "%d records %v and %v", p, a, b)
	if r.lateWrites && !w.lateWrite.written && next != w.record {
		w.lateWrite, w.lateWriteBase = next, w.record
		add(w, "%d sends a record with %v and %v, and gets no response", p, a, b)
	}
}

func (r registryModel) normalize(w registryState) (registryState, numbering) {
	w.dropIrrelevant()
	return w.sortServers(r.servers)
}
