package membership

import "testing"

// resignModel is the end of the stop of an only voter without a disk, which could not save the data. The registry fails
// and recovers at any step, the process may be killed, and its directory may return. without names a rule that the voter
// breaks.
type resignModel struct{ without string }

type resignStep uint8

const (
	stepCheck   resignStep = iota // the voter checks that the registry works
	stepSave                      // it tries once more to save the data
	stepMark                      // it marks its directory for reset
	stepDeclare                   // it declares the directory lost
	stepExited
	stepReturned // the same server runs again
)

type resignWorld struct {
	step                    resignStep
	up, wasUp               bool // the registry works now, and has worked at some time
	disturbed               bool // a request has failed, or the process was killed
	saved, marked, declared bool
}

func (resignModel) start() resignWorld { return resignWorld{} }

func (resignModel) normalize(w resignWorld) (resignWorld, numbering) { return w, identityNumbering }

func (m resignModel) next(w resignWorld, add func(resignWorld, string, ...any)) {
	if w.step >= stepExited {
		if !w.marked {
			w.step = stepReturned
			add(w, "the directory returns")
		}
		return
	}
	to := w
	to.up, to.wasUp = !w.up, true
	add(to, "the registry works: %t", to.up)
	to = w
	to.step, to.disturbed = stepExited, true
	add(to, "the process is killed")

	to = w
	to.step++
	to.disturbed = w.disturbed || (!w.up && w.step != stepMark)
	switch w.step {
	case stepCheck:
		if (!w.up && m.without != "check first") || m.without == "resign with a vote" {
			to.step = stepExited
		}
		add(to, "the voter checks the registry")
	case stepSave:
		to.saved = w.up && m.without != "save again"
		add(to, "the voter tries to save the data")
	case stepMark:
		to.marked = m.without != "mark first"
		add(to, "the voter marks its directory")
	case stepDeclare:
		to.declared = w.up
		add(to, "the voter tries to declare its directory lost")
	}
}

const (
	lostServerRuns   = "a server runs although it was declared lost"
	needlessDiscard  = "the only copy is discarded needlessly"
	needlessOperator = "the next cluster needs an operator, although the registry has worked"
)

func (w resignWorld) check() string {
	switch {
	case w.step == stepReturned && w.declared:
		return lostServerRuns
	case w.marked && !w.saved && (!w.wasUp || !w.disturbed):
		return needlessDiscard
	case w.step == stepExited && !w.disturbed && !w.declared:
		return needlessOperator
	}
	return ""
}

func TestResign_KeepsTheDirectoryOnlyWithoutTheRegistry(t *testing.T) {
	if f := search(resignModel{}, maxStates, resignWorld.check); !f.exhaustive {
		t.Error(f)
	}
}

func TestResign_NeedsEveryRule(t *testing.T) {
	for rule, violation := range map[string]string{
		"check first":        needlessDiscard,
		"save again":         needlessDiscard,
		"mark first":         lostServerRuns,
		"resign with a vote": needlessOperator,
	} {
		if f := search(resignModel{without: rule}, maxStates, resignWorld.check); f.violation != violation {
			t.Errorf("without %q: want %q, got: %s", rule, violation, f)
		}
	}
}
