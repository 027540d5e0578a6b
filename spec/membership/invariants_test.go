package membership

import (
	"cmp"
	"testing"
)

// The violations that the searches look for.
const (
	twoClusters   = "two clusters can have leaders"
	noLeader      = "majorities are running, and no leader is possible"
	stuckForever  = "no leader is possible, and no server may form a cluster"
	needlessReset = "a server resets its disk, which makes its cluster lost"
)

// checkAll returns the first violation in w, or "".
func (r registryModel) checkAll(w registryState) string {
	return cmp.Or(r.checkTwoClusters(w), r.checkNoLeader(w), r.checkStuck(w), r.checkNeedlessReset(w))
}

// checkTwoClusters detects that two clusters can have leaders.
func (r registryModel) checkTwoClusters(w registryState) string {
	latest := w.canHaveLeader(0, r.strictVoting)
	for c := int8(1); c < maxServers; c++ {
		if latest && w.canHaveLeader(c, r.strictVoting) {
			return twoClusters
		}
	}
	return ""
}

// checkNoLeader detects that no server can be elected, although both the last committed voters and those in the newest
// log have a running majority.
func (r registryModel) checkNoLeader(w registryState) string {
	if !w.record.written || w.canElect(0, r.strictVoting) || !w.committedVoters.hasMajorityIn(w.aliveMembers(0)) {
		return ""
	}
	var newest logEntry
	for p := range serverNumber(maxServers) {
		if s := &w.servers[p]; s.state == stateMember && s.cluster == 0 && !newest.newerThan(s.lastEntry) {
			newest = s.lastEntry
		}
	}
	if !newest.voters.hasMajorityIn(w.aliveMembers(0)) {
		return ""
	}
	return noLeader
}

// checkStuck detects a permanent outage: the latest cluster can never have a leader again, no server may form a new
// cluster, and no survivor resets its disk. The model has no separate event for a reset, because to the other servers a
// reset is the loss of a disk, which may happen at any time.
func (r registryModel) checkStuck(w registryState) string {
	if !w.record.written || w.canElect(0, r.strictVoting) || w.isLost() {
		return ""
	}
	for p := range serverNumber(maxServers) {
		if r.resetsDisk(&w, p) {
			return ""
		}
	}
	return stuckForever
}

// checkNeedlessReset detects that a survivor resets its disk because of its own log, although the cluster needs it.
func (r registryModel) checkNeedlessReset(w registryState) string {
	if !w.record.written || !w.canElect(0, r.strictVoting) || !w.committedVoters.hasMajorityIn(w.aliveMembers(0)) {
		return ""
	}
	for p := range serverNumber(maxServers) {
		if r.resetsDisk(&w, p) {
			to := w
			to.servers[p] = server{state: stateGone}
			if !to.canElect(0, r.strictVoting) {
				return needlessReset
			}
		}
	}
	return ""
}

// resetsDisk reports whether server p of the latest cluster resets its disk, to join or form another cluster. It does
// so if the voters in its log have no majority left, and no recorded voter has a newer log.
func (r registryModel) resetsDisk(w *registryState, p serverNumber) bool {
	s := &w.servers[p]
	if r.neverReset || s.state != stateMember || s.cluster != 0 || s.lastEntry.voters.hasMajorityIn(w.presentServers()) {
		return false
	}
	for q := range serverNumber(maxServers) {
		if (w.record.voters[0] | w.record.voters[1]).has(q) && w.servers[q].state == stateMember && w.servers[q].lastEntry.newerThan(s.lastEntry) && !r.ignoreNewerLogs {
			return false
		}
	}
	return true
}

func TestRecorded_Holds(t *testing.T) {
	cases := map[string]registryModel{
		"three servers":                {servers: 3},
		"two servers, and late writes": {servers: 2, lateWrites: true},
	}
	if *searchWideBounds {
		cases["three servers, and late writes"] = registryModel{servers: 3, lateWrites: true}
		cases["four servers"] = registryModel{servers: 4, initialVoters: 0b111}
	}
	for name, r := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := search(r, maxStates, r.checkAll)
			if f.violation != "" || (!f.exhaustive && !*searchWideBounds) {
				t.Error(f)
			}
			t.Log(f)
		})
	}
}

func TestRecorded_NeedsEveryRule(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for name, m := range map[string]struct {
		registryModel
		want   string
		events int
	}{
		"silence counts as gone":                                           {registryModel{silenceIsLoss: true}, twoClusters, 2},
		"the record is written after the change":                           {registryModel{recordAfterCommit: true}, twoClusters, 10},
		"the record has the new voters only":                               {registryModel{recordOnlyNew: true}, twoClusters, 5},
		"the new voters are recorded alone before they are committed":      {registryModel{recordUncommitted: true, servers: 4, initialVoters: 0b111}, twoClusters, 5},
		"a write ignores the term":                                         {registryModel{ignoreTerm: true, servers: 4, initialVoters: 0b111}, twoClusters, 9},
		"a leader writes before its own configuration is committed":        {registryModel{writeUnsettled: true}, twoClusters, 14},
		"a leader decides on a new change while one may still be appended": {registryModel{overlapChanges: true}, twoClusters, 10},
		"a late write succeeds if the record has changed back":             {registryModel{lateWrites: true, compareByValue: true}, twoClusters, 11},
		"a leader removes its own vote":                                    {registryModel{demoteSelf: true}, noLeader, 7},
		"a server refuses candidates that its configuration lacks":         {registryModel{strictVoting: true}, noLeader, 9},
		"the same, and a promoted server learns of its vote last":          {registryModel{strictVoting: true, promotedLearnsLast: true}, noLeader, 12},
		"a server without a vote receives uncommitted entries":             {registryModel{sendUncommitted: true, servers: 4, initialVoters: 0b111}, noLeader, 5},
		"a survivor never resets its disk":                                 {registryModel{neverReset: true}, stuckForever, 5},
		"a survivor resets its disk although others have newer logs":       {registryModel{ignoreNewerLogs: true}, needlessReset, 9},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m.servers = max(m.servers, 3)
			check := map[string]func(registryState) string{twoClusters: m.checkTwoClusters, noLeader: m.checkNoLeader, stuckForever: m.checkStuck, needlessReset: m.checkNeedlessReset}[m.want]
			search(m.registryModel, maxStates, check).expect(t, m.want, m.events)
		})
	}
}
