package membership

import "testing"

// returnModel is a cluster of ephemeral voters whose directories outlive their processes. An operator declares stopped
// voters lost, a founder replaces the cluster, and the directories return. Each request to the registry is a step that
// may never happen, which covers a registry that some processes cannot reach. without names a rule that the voters break.
type returnModel struct {
	voters  serverNumber
	without string
}

type returnStep uint8

const (
	returnRunning returnStep = iota // the server runs Raft
	returnDown
	returnLoad   // it has started, and loads the record
	returnLookUp // it asks whether it is declared lost
	returnWrite  // it rewrites the record
)

type returnWorld struct {
	steps    [3]returnStep
	declared serverSet
	outdated serverSet // the record has changed since these servers loaded it
	leads    serverSet // these servers believe that they lead

	claiming bool // a founder has found the cluster lost, and the record has not changed since
	replaced bool
}

func (m returnModel) start() (w returnWorld) {
	for p := m.voters; p < serverNumber(len(w.steps)); p++ {
		w.steps[p] = returnDown
	}
	return w
}

func (returnModel) normalize(w returnWorld) (returnWorld, numbering) { return w, identityNumbering }

func (m returnModel) all() serverSet { return 1<<m.voters - 1 }

func (w returnWorld) running() (running serverSet) {
	for p, step := range w.steps {
		if step == returnRunning {
			running |= 1 << p
		}
	}
	return running
}

func (m returnModel) next(w returnWorld, add func(returnWorld, string, ...any)) {
	// An operator must stop every declared server before declaring more, also one that has rejoined its leader.
	mayDeclare := w.declared&w.running() == 0 || m.without == "declare only stopped servers"
	for p := range m.voters {
		to := w
		switch {
		case w.steps[p] != returnDown:
			to.steps[p], to.leads, to.outdated = returnDown, w.leads&^(1<<p), w.outdated&^(1<<p)
			add(to, "%v stops or crashes, and keeps its directory", p)
			m.nextWhileUp(w, p, add)
			continue
		case mayDeclare:
			to.declared |= 1 << p
			add(to, "an operator declares %v lost", p)
		}
		to = w
		to.steps[p] = returnLoad
		add(to, "the directory of %v returns", p)
	}
	to := w
	switch {
	case w.claiming:
		to.claiming, to.replaced, to.outdated = false, true, m.all()
		add(to, "the founder claims the record")
	case !w.replaced && !m.all().hasMajorityIn(^w.declared):
		to.claiming = true
		add(to, "a founder finds the cluster lost")
	}
}

func (m returnModel) nextWhileUp(w returnWorld, p serverNumber, add func(returnWorld, string, ...any)) {
	me := serverSet(1) << p
	step := func(to returnWorld, then returnStep, event string) {
		to.steps[p] = then
		add(to, event, p)
	}
	to := w
	to.declared &^= me
	add(to, "%v registers its address, which withdraws a declaration", p)

	to, majority := w, m.all().hasMajorityIn(w.running())
	switch w.steps[p] {
	case returnRunning:
		if majority {
			to.leads |= me
			step(to, returnRunning, "%v is elected")
		}
	case returnLoad:
		if w.leads != 0 && (majority || m.without == "count the leader's voters") {
			step(w, returnRunning, "%v finds a leader, and starts Raft")
		}
		if m.without == "read the record" {
			step(w, returnRunning, "%v cannot read the record, and starts Raft")
		}
		if !w.replaced {
			to.outdated &^= me
			step(to, returnLookUp, "%v finds its cluster in the record")
		}
	case returnLookUp:
		if !w.declared.has(p) || m.without == "look for a declaration" {
			step(w, returnWrite, "%v finds no declaration")
		}
	case returnWrite:
		switch {
		case m.without == "rewrite the record":
			step(w, returnRunning, "%v starts Raft")
		case w.outdated.has(p):
			step(w, returnLoad, "the write of %v fails")
		default:
			to.claiming, to.outdated = false, m.all()
			step(to, returnRunning, "%v rewrites the record, and starts Raft")
		}
	}
}

const secondCluster = "a majority of the voters runs beside the replacement"

func (m returnModel) check(w returnWorld) string {
	if w.replaced && m.all().hasMajorityIn(w.running()) {
		return secondCluster
	}
	return ""
}

func TestReturn_FormsNoSecondCluster(t *testing.T) {
	for _, m := range []returnModel{{voters: 1}, {voters: 2}, {voters: 3}} {
		if f := search(m, maxStates, m.check); !f.exhaustive {
			t.Errorf("%d voters: %s", m.voters, f)
		}
	}
}

// Release be943853 starts Raft if it cannot read the record, as a node with a persistent disk does.
func TestReturn_NeedsTheRecord(t *testing.T) {
	m := returnModel{voters: 1, without: "read the record"}
	search(m, maxStates, m.check).expect(t, secondCluster, 6)
}

func TestReturn_NeedsEveryRule(t *testing.T) {
	for _, rule := range []string{
		"read the record", "look for a declaration", "rewrite the record", "count the leader's voters", "declare only stopped servers",
	} {
		m := returnModel{voters: 3, without: rule}
		if f := search(m, maxStates, m.check); f.violation != secondCluster {
			t.Errorf("without %q: want %q, got: %s", rule, secondCluster, f)
		}
	}
}
