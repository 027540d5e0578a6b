package membership

import (
	"cmp"
	"slices"
	"testing"
)

// stopModel is the whole stop of a service without disks. Each replica gets its signal at any step. A change of the
// voters has two steps, the leader's decision and its effect, between which lies a write of the record of any length.
// The model does not say which voter leads. without names a rule that the servers break.
type stopModel struct {
	replicas int
	crashed  int // the index of a further replica that has crashed before the stop, or -1
	without  string
}

type stopReplica struct {
	memberView      // silent means crashed, and lost means exited
	changing   bool // the leader has decided to change its vote
}

type stopWorld struct {
	all   [6]stopReplica
	saved bool
}

func (m stopModel) start() (w stopWorld) {
	size := m.replicas
	if m.crashed >= 0 {
		size++
	}
	for i := range w.all {
		w.all[i].voter = i < size-1+size%2
		if i == m.crashed {
			w.all[i].health = silent
		} else if i >= size {
			w.all[i].health = lost
		}
	}
	return w
}

func (stopModel) normalize(w stopWorld) (stopWorld, numbering) {
	slices.SortFunc(w.all[:], func(a, b stopReplica) int { return cmp.Compare(a.String(), b.String()) })
	return w, identityNumbering
}

func (m stopModel) next(w stopWorld, add func(stopWorld, string, ...any)) {
	var members []memberView
	voters, running, crashed := 0, 0, false
	for _, s := range w.all {
		members = append(members, s.memberView)
		if s.voter {
			voters++
		}
		if s.health <= leaving {
			running++
		}
		crashed = crashed || s.health == silent
	}
	changing := slices.ContainsFunc(w.all[:], func(s stopReplica) bool { return s.changing })
	hasLeader := spareVoters(members) >= 0
	for i, s := range w.all {
		to := w
		after := &to.all[i]
		switch {
		case s.health == healthy:
			after.health = leaving
			add(to, "%v gets its signal", s.memberView)
		case s.health != leaving:
		case !s.voter && (!s.changing || m.without == "standby waits for its promotion"):
			after.health = lost
			add(to, "a standby exits")
		case s.voter && voters == 1 && running == 1 && (!crashed || m.without != "no wait for the dead"):
			after.health, to.saved = lost, true
			add(to, "the only voter saves the data and exits")
		}
		if to = w; s.changing && hasLeader {
			after.voter, after.changing = !s.voter, false
			add(to, "the record is written, and the vote of %v changes", s.memberView)
		}
	}
	if !hasLeader || changing {
		return
	}
	for _, maxVoters := range []int{3, 5} {
		if i := defaultChooser(members, maxVoters); i >= 0 {
			w.all[i].changing = true
			add(w, "the leader decides to change the vote of %v", members[i])
			w.all[i].changing = false
		}
	}
}

const stopIsStuck = "the data is not saved, and only a timeout can end the stop"

func (m stopModel) check(w stopWorld) string {
	stuck := !w.saved
	m.next(w, func(stopWorld, string, ...any) { stuck = false })
	if stuck {
		return stopIsStuck
	}
	return ""
}

func TestStop_SavesTheData(t *testing.T) {
	for replicas := 1; replicas <= 5; replicas++ {
		for _, crashed := range []int{-1, 0, replicas} {
			if crashed == 0 && replicas == 1 { // the only voter has crashed
				continue
			}
			m := stopModel{replicas: replicas, crashed: crashed}
			if f := search(m, maxStates, m.check); !f.exhaustive {
				t.Errorf("%+v: %s", m, f)
			}
		}
	}
}

func TestStop_NeedsEveryRule(t *testing.T) {
	for _, m := range []stopModel{
		{replicas: 2, crashed: -1, without: "standby waits for its promotion"},
		{replicas: 3, crashed: -1, without: "standby waits for its promotion"},
		{replicas: 3, crashed: 3, without: "no wait for the dead"},
	} {
		f := search(m, maxStates, m.check)
		if f.violation != stopIsStuck {
			t.Errorf("%+v: want %q, got: %s", m, stopIsStuck, f)
		}
		t.Logf("%+v: %s", m, f)
	}
}
