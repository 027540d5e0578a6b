package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// startDate is the true date at the start of a run. The date of virtual time cannot be used, because it lies before the
// epoch from which first tokens are computed.
var startDate = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	day  = 24 * time.Hour
	year = 365 * day

	// maxTokenGap is the largest gap between two tokens of one cluster. It exceeds the number of grants in a run. A new
	// cluster's first token, which is computed from the clock, advances by that much in about 10 s.
	maxTokenGap = 1 << 20
)

// restartWithWrongDate restarts one node or all nodes with a wrong date. Each node keeps the wrong date until its next
// start.
func restartWithWrongDate(w *world, m *machine) func() {
	restarted := []*machine{m}
	if w.coinFlip() { // after a restart of all nodes, one leads before it has applied its log
		restarted = w.allMachines()
	}
	for _, m := range restarted {
		w.stop(m, w.coinFlip())
		w.drawDateError(m)
	}
	return func() {
		for _, m := range restarted {
			w.restartAsync(m)
		}
	}
}

// drawDateError gives the next process on m a date that is up to ten years off, or one in 1970. w.mu is held.
func (w *world) drawDateError(m *machine) {
	m.dateError = w.randomDuration(day, 10*year)
	switch {
	case w.chance(0.2):
		m.dateError = -57 * year
	case w.chance(0.3):
		m.dateError = -m.dateError
	}
	w.tracef("the clock of %s is off by %d days", m.id, m.dateError/day)
}

// drawFounderDateErrors sometimes gives all nodes of a new cluster wrong dates, if the run includes the fault "wrong
// clock". w.mu is held.
func (w *world) drawFounderDateErrors() {
	if slices.Contains(w.opts.Faults, "wrong clock") && w.chance(0.3) {
		for _, m := range w.allMachines() {
			w.drawDateError(m)
		}
	}
}

// tokenChecker checks the properties of tokens that package oracle cannot see in the history of one name.
//
// An era ends when all disks are lost and no cluster record remains. The next cluster then knows nothing of the
// previous one, so each era has its own history. Only the clock connects them.
type tokenChecker struct {
	mu               sync.Mutex
	eras             []era
	clusterCount     int  // the number of clusters that have chosen their first token
	starts           int  // the number of node starts, each of which may raise the counter once
	firstTokenChosen bool // the current cluster has chosen its first token
}

type era struct {
	grantedTokens           []uint64
	clockAhead, clockBehind bool // a node whose clock was ahead, or behind, may have chosen a first token
}

// currentEra returns the number of the current era.
func (t *tokenChecker) currentEra() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.eras) - 1
}

// noteClusterLost notes that a new cluster has to form, and whether it begins a new era.
func (t *tokenChecker) noteClusterLost(newEra bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.firstTokenChosen = false
	if newEra {
		t.eras = append(t.eras, era{})
	}
}

func (t *tokenChecker) noteClusterBegan() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.firstTokenChosen = true
	t.clusterCount++
}

// noteNodeStart records whether a starting node's clock is ahead or behind. The latter matters only until the cluster has
// chosen its first token.
func (t *tokenChecker) noteNodeStart(dateError time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.starts++
	e := &t.eras[len(t.eras)-1]
	e.clockAhead, e.clockBehind = e.clockAhead || dateError > 0, e.clockBehind || (dateError < 0 && !t.firstTokenChosen)
}

func (t *tokenChecker) noteGrant(era int, token uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.eras[era].grantedTokens = append(t.eras[era].grantedTokens, token)
}

// check returns an error if the token counter jumped within a cluster. It also returns an error if tokens did not
// increase from one era to the next, unless a wrong clock explains that.
func (t *tokenChecker) check() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []uint64
	ahead := false
	for _, e := range t.eras {
		if len(all) > 0 && len(e.grantedTokens) > 0 && !ahead && !e.clockBehind {
			if last, first := slices.Max(all), slices.Min(e.grantedTokens); first <= last {
				return fmt.Errorf("G2: token %d after %d, when all disks were lost and the clocks were right", first, last)
			}
		}
		all, ahead = append(all, e.grantedTokens...), ahead || e.clockAhead
	}
	slices.Sort(all)
	var starts []uint64
	for i, token := range all {
		if i == 0 || token-all[i-1] > maxTokenGap {
			starts = append(starts, token)
		}
	}
	if len(starts) > t.clusterCount+t.starts {
		return fmt.Errorf("the token counter jumped: ranges of tokens start at %d, and %d clusters have granted", starts, t.clusterCount)
	}
	return nil
}

// nameInEra returns the lease name qualified with p's era, so that the oracle checks each era's history separately.
func (p *process) nameInEra(name string) string {
	if p.era == 0 {
		return name
	}
	return fmt.Sprintf("%s in era %d", name, p.era)
}
