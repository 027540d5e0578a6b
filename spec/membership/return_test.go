package membership

import "testing"

// returnModel is a cluster of ephemeral voters whose directories outlive their processes. An operator declares stopped
// voters lost, a founder replaces the cluster, and the directories return. Each request to the registry is a step that
// may never happen, which covers a registry that some processes cannot reach. A process may be stopped in order in
// every state in which it waits; stopModel covers the stop of one that has a leader. without names a rule that the voters break.
type returnModel struct {
	voters  serverNumber
	without string
}

type returnStep uint8

const (
	returnRunning returnStep = iota // the server runs Raft
	returnDown
	returnLoad      // it has started, and loads the record
	returnLookUp    // it asks whether it is declared lost
	returnWrite     // it rewrites the record
	returnDiscarded // it has marked its directory for reset
)

// keepRules names, for each state in which a server waits, the rule that a stop keeps its directory and does not resign.
var keepRules = map[returnStep]string{
	returnLoad: "keep before the load", returnLookUp: "keep before the lookup", returnWrite: "keep before the write",
	returnRunning: "keep before the election",
}

type returnWorld struct {
	steps    [3]returnStep
	declared serverSet
	outdated serverSet // the record has changed since these servers loaded it
	leads    serverSet // these servers believe that they lead
	rejoined serverSet // these servers have seen a leader since their start

	claiming bool // a founder has found the cluster lost, and the record has not changed since
	replaced bool
	foreign  bool // the replacement has another origin, because the record was deleted
}

func (m returnModel) start() (w returnWorld) {
	for p := m.voters; p < serverNumber(len(w.steps)); p++ {
		w.steps[p] = returnDown
	}
	w.rejoined = m.all()
	return w
}

func (returnModel) normalize(w returnWorld) (returnWorld, numbering) { return w, identityNumbering }

func (m returnModel) all() serverSet { return 1<<m.voters - 1 }

func (w returnWorld) running() serverSet { return w.serversAt(returnRunning) }

func (w returnWorld) serversAt(step returnStep) (servers serverSet) {
	for p := range w.steps {
		if w.steps[p] == step {
			servers |= 1 << p
		}
	}
	return servers
}

func (m returnModel) next(w returnWorld, add func(returnWorld, string, ...any)) {
	// An operator must stop every declared server before declaring more, also one that has rejoined its leader.
	mayDeclare := w.declared&w.running() == 0 || m.without == "declare only stopped servers"
	for p := range m.voters {
		to := w
		switch {
		case w.steps[p] == returnDiscarded:
			continue
		case w.steps[p] != returnDown:
			to.steps[p], to.leads, to.outdated = returnDown, w.leads&^(1<<p), w.outdated&^(1<<p)
			to.rejoined &^= 1 << p
			add(to, "%v stops or crashes, and keeps its directory", p)
			if !w.rejoined.has(p) && m.without == keepRules[w.steps[p]] {
				to.steps[p], to.declared = returnDiscarded, w.declared|1<<p
				add(to, "%v is stopped while it waits, discards its directory and resigns", p)
			}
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
	if !w.replaced && w.serversAt(returnDown)&m.all() == m.all() {
		w.claiming, w.replaced, w.foreign = false, true, true
		add(w, "an operator deletes the record, and an unrelated cluster forms")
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
			to.leads, to.rejoined = w.leads|me, w.running()
			step(to, returnRunning, "%v is elected")
		}
	case returnLoad:
		if w.leads != 0 && (majority || m.without == "count the leader's voters") {
			step(w, returnRunning, "%v finds a leader, and starts Raft")
		}
		if m.without == "read the record" {
			step(w, returnRunning, "%v cannot read the record, and starts Raft")
		}
		switch {
		case !w.replaced:
			to.outdated &^= me
			step(to, returnLookUp, "%v finds its cluster in the record")
		case !w.foreign:
			step(w, returnDiscarded, "%v finds its cluster replaced, and discards its directory")
		case m.without == "wait for a foreign record":
			step(w, returnRunning, "%v reaches no leader of the cluster in the record, and starts Raft")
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

const (
	secondCluster = "a majority of the voters runs beside the replacement"
	dataDiscarded = "no majority has the data, although the cluster has no successor"
)

func (m returnModel) check(w returnWorld) string {
	if w.replaced && m.all().hasMajorityIn(w.running()) {
		return secondCluster
	}
	if (!w.replaced || w.foreign) && !m.all().hasMajorityIn(^w.serversAt(returnDiscarded)) {
		return dataDiscarded
	}
	return ""
}

func TestReturn_FormsNoSecondClusterAndLosesNoData(t *testing.T) {
	for _, m := range []returnModel{{voters: 1}, {voters: 2}, {voters: 3}} {
		if f := search(m, maxStates, m.check); !f.exhaustive {
			t.Errorf("%d voters: %s", m.voters, f)
		}
	}
}

// Without this rule, a node starts Raft if it cannot read the record, as a node with a persistent disk does.
func TestReturn_NeedsTheRecord(t *testing.T) {
	m := returnModel{voters: 1, without: "read the record"}
	search(m, maxStates, m.check).expect(t, secondCluster, 4)
}

// Without this rule, a node starts Raft if the record names an unrelated cluster whose leader does not respond.
func TestReturn_NeedsToWaitForAForeignRecord(t *testing.T) {
	m := returnModel{voters: 1, without: "wait for a foreign record"}
	search(m, maxStates, m.check).expect(t, secondCluster, 4)
}

// Without its rule, a node discards the directory in each of these states. Each of two voters crashes, returns,
// advances and stops.
func TestReturn_NeedsToKeepTheDirectoryInEveryWait(t *testing.T) {
	for step, events := range map[returnStep]int{returnLoad: 6, returnLookUp: 8, returnWrite: 10, returnRunning: 9} {
		m := returnModel{voters: 3, without: keepRules[step]}
		search(m, maxStates, m.check).expect(t, dataDiscarded, events)
	}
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
