package membership

import "testing"

// tokenLineModel models the token counter of a cluster whose disks may all be replaced by old copies, and of its successor.
// Time passes in ticks, in which the clock gains lineSlowdown tokens and the line one. The cluster grants less than
// one token per tick on average. without names a rule that the cluster breaks.
type tokenLineModel struct {
	// ahead makes the cluster start far ahead of the clock, as with FirstToken. Its disks are then not rolled back, and its
	// successor starts from a backup, with a margin for the grants.
	ahead   bool
	without string
}

const (
	lineSlowdown = 100
	lastTick     = 8
	maxGrants    = 3
)

type tokenWorld struct {
	tick, grants int
	running      bool
	first, next  int // the cluster's first token, and its counter
	copied       int // the counter in the copy of the disks, or in the backup
	highest      int // the highest token that the cluster has granted
	successor    int // the first token of the successor; 0 while there is none
	repeated     bool
}

func (w tokenWorld) clock() int { return (w.tick + 1) * lineSlowdown }

func (m tokenLineModel) start() tokenWorld {
	first := tokenWorld{}.clock()
	if m.ahead {
		first *= 100 * lastTick
	}
	return tokenWorld{running: true, first: first, next: first, copied: first}
}

func (tokenLineModel) normalize(w tokenWorld) (tokenWorld, numbering) { return w, identityNumbering }

func (m tokenLineModel) next(w tokenWorld, add func(tokenWorld, string, ...any)) {
	if w.tick < lastTick {
		to := w
		to.tick++
		add(to, "time passes")
	}
	if w.running {
		m.nextWhileRunning(w, add)
		return
	}
	if w.tick < lastTick { // a restart takes time
		to := w
		to.tick, to.running = w.tick+1, true
		to.next = max(to.next, m.raisedToken(to))
		add(to, "the voters start with the counter %d", to.next)
	}
	if !m.ahead {
		to := w
		to.next = w.copied
		add(to, "the disks are replaced by their copies")
	}
	if w.successor == 0 && w.tick > 0 {
		to := w
		to.successor = max(w.clock(), w.copied+maxGrants)
		add(to, "a successor starts at %d", to.successor)
	}
}

func (m tokenLineModel) nextWhileRunning(w tokenWorld, add func(tokenWorld, string, ...any)) {
	to := w
	to.running = false
	add(to, "all voters stop")
	if w.successor == 0 {
		to = w
		to.copied = w.next
		add(to, "the disks are copied")
	}
	if w.grants < maxGrants && w.next <= m.line(w) {
		to = w
		to.grants, to.next, to.highest, to.repeated = w.grants+1, w.next+1, w.next, w.next <= w.highest
		add(to, "the cluster grants token %d", w.next)
	}
}

func (m tokenLineModel) line(w tokenWorld) int {
	if m.without == "a slow line" {
		return w.first + w.tick*lineSlowdown
	}
	return w.first + w.tick
}

func (m tokenLineModel) raisedToken(w tokenWorld) int {
	if m.without == "the raise" || (m.line(w) > w.clock() && m.without != "the ceiling") {
		return 0
	}
	return m.line(w)
}

const (
	tokenRepeats      = "a token repeats or falls"
	successorIsPassed = "the cluster has granted a token as high as its successor's"
)

func (w tokenWorld) check() string {
	switch {
	case w.repeated:
		return tokenRepeats
	case w.successor != 0 && w.highest >= w.successor:
		return successorIsPassed
	}
	return ""
}

func TestTokenLine_Holds(t *testing.T) {
	for _, ahead := range []bool{false, true} {
		if f := search(tokenLineModel{ahead: ahead}, maxStates, tokenWorld.check); f.violation != "" || !f.exhaustive {
			t.Errorf("ahead of the clock: %t: %s", ahead, f)
		}
	}
}

func TestTokenLine_NeedsEveryRule(t *testing.T) {
	for m, violation := range map[tokenLineModel]string{
		{without: "the raise"}:                tokenRepeats,
		{without: "a slow line"}:              successorIsPassed,
		{without: "the ceiling", ahead: true}: successorIsPassed,
	} {
		t.Run(m.without, func(t *testing.T) {
			f := search(m, maxStates, tokenWorld.check)
			if f.violation != violation {
				t.Errorf("want %q, got: %s", violation, f)
			}
			t.Log(f)
		})
	}
}
