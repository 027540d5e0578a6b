package membership

import "testing"

// shutdownModel is a service whose processes stop and start in any order, and never crash.
type shutdownModel struct {
	maxMembers, maxVoters int
	stopsAbruptly         bool // a process stops without waiting until it has lost its vote
}

// memberCounts counts the members by health: index 0 holds the standbys, and index 1 the voters.
type memberCounts [2][silent + 1]int8

func (c shutdownModel) start() (w memberCounts) {
	w[1][healthy] = 1
	return w
}

func (shutdownModel) normalize(w memberCounts) (memberCounts, numbering) { return w, identityNumbering }

func (w memberCounts) list() (members []memberView) {
	for v, kinds := range w {
		for is, n := range kinds {
			for range n {
				members = append(members, memberView{v == 1, health(is)})
			}
		}
	}
	return members
}

func (c shutdownModel) next(w memberCounts, add func(memberCounts, string, ...any)) {
	members := w.list()
	if spareVoters(members) < 0 {
		return
	}
	i := defaultChooser(members, c.maxVoters)
	if i >= 0 {
		to, m := w, members[i]
		to[0][m.health], to[1][m.health] = w[0][m.health]+1, w[1][m.health]-1
		if !m.voter {
			to[0][m.health], to[1][m.health] = w[0][m.health]-1, w[1][m.health]+1
		}
		add(to, "the vote of %v is changed", m)
	}
	if len(members) < c.maxMembers {
		to := w
		to[0][healthy]++
		add(to, "a process starts with an empty disk")
	}
	for v := range w {
		if w[v][healthy] > 0 {
			to := w
			to[v][healthy]--
			to[v][leaving]++
			add(to, "a process is told to stop")
		}
		// A process that still has a vote stops only when no other member can take it.
		if w[v][leaving] > 0 && (v == 0 || i < 0 || c.stopsAbruptly) {
			to := w
			to[v][leaving]--
			if v == 1 {
				to[1][silent]++
			}
			add(to, "a process stops; it had a vote: %v", v == 1)
		}
	}
}

// checkMajorityRemains detects that a process keeps running while the voters have no majority.
func (w memberCounts) checkMajorityRemains() string {
	if spareVoters(w.list()) < 0 && w[0][healthy]+w[1][healthy] > 0 {
		return "a process stays, and its cluster has no majority"
	}
	return ""
}

func TestShutdown_KeepsMajority(t *testing.T) {
	for _, voters := range []int{1, 3, 5} {
		f := search(shutdownModel{maxMembers: 7, maxVoters: voters}, maxStates, memberCounts.checkMajorityRemains)
		if !f.exhaustive {
			t.Errorf("up to %d voters: %s", voters, f)
		}
		t.Log(f)
	}
	search(shutdownModel{maxMembers: 4, maxVoters: 3, stopsAbruptly: true}, maxStates, memberCounts.checkMajorityRemains).expect(t, "a process stays, and its cluster has no majority", 3)
}
