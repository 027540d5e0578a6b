package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// startDate is the true date at the start of a run. Virtual time begins before the token epoch.
var startDate = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)

const (
	day  = 24 * time.Hour
	year = 365 * day

	// maxTokenGap exceeds the number of grants in a run. The clock-based first token advances that much in about 10
	// s.
	maxTokenGap = 1 << 20
)

// wrongClock restarts one node or all of them with a wrong date, which each keeps until its next start.
func wrongClock(w *world, m *machine) func() {
	restarted := []*machine{m}
	if w.coinFlip() { // then a node leads before it has applied its log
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

// drawFounderDateErrors sometimes starts a new cluster with wrong dates, in runs that have that fault. w.mu is
// held.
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
	mu       sync.Mutex
	eras     []era
	clusters int  // the number of clusters that have chosen their first token
	began    bool // the current cluster has chosen its first token
}

type era struct {
	granted       []uint64
	ahead, behind bool // a node with such a clock may have chosen a cluster's first token
}

// currentEra returns the number of the current era.
func (t *tokenChecker) currentEra() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.eras) - 1
}

// clusterLost notes that a new cluster has to form, and whether it begins a new era.
func (t *tokenChecker) clusterLost(newEra bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.began = false
	if newEra {
		t.eras = append(t.eras, era{})
	}
}

func (t *tokenChecker) clusterBegan() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.began = true
	t.clusters++
}

// nodeStarts notes the error of a node's clock, which matters only until the cluster has begun.
func (t *tokenChecker) nodeStarts(dateError time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := &t.eras[len(t.eras)-1]; !t.began {
		e.ahead, e.behind = e.ahead || dateError > 0, e.behind || dateError < 0
	}
}

func (t *tokenChecker) noteGrant(era int, token uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.eras[era].granted = append(t.eras[era].granted, token)
}

// check returns an error if the token counter jumped within a cluster, or if tokens decreased between two eras
// although the clocks that chose the first tokens allowed them to increase.
func (t *tokenChecker) check() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []uint64
	ahead := false
	for _, e := range t.eras {
		if len(all) > 0 && len(e.granted) > 0 && !ahead && !e.behind {
			if last, first := slices.Max(all), slices.Min(e.granted); first <= last {
				return fmt.Errorf("G2: token %d after %d, when all disks were lost and the clocks were right", first, last)
			}
		}
		all, ahead = append(all, e.granted...), ahead || e.ahead
	}
	slices.Sort(all)
	var starts []uint64
	for i, token := range all {
		if i == 0 || token-all[i-1] > maxTokenGap {
			starts = append(starts, token)
		}
	}
	if len(starts) > t.clusters {
		return fmt.Errorf("the token counter jumped: ranges of tokens start at %d, and %d clusters have granted", starts, t.clusters)
	}
	return nil
}

// nameInEra returns the name under which the oracle sees p's operations on a lease.
func (p *process) nameInEra(name string) string {
	if p.era == 0 {
		return name
	}
	return fmt.Sprintf("%s in era %d", name, p.era)
}
