package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease"
)

// staleStandby names the fault in which one node starts before the others after a power cut. The voters that it remembers are far
// enough from the true ones only after several steps of an operator, so a run with this fault begins with [world.outdateStandby].
const staleStandby = "stale standby"

// standbyLead is how long a standby runs before the voters start.
const standbyLead = 3 * time.Second

// crashAllAndStartOneFirst crashes every node. The victim returns first, with whatever members it remembers.
func crashAllAndStartOneFirst(w *world, victim *machine) func() {
	restartAll := crashAll(w, victim)
	w.restartAsync(victim)
	return restartAll
}

// outdateStandby shrinks the founders to one, while a standby is off that remembers two voters. After a power cut only these two
// nodes return, the standby first, and the voter must grant. Then all machines become founders again. No other fault may be in
// effect.
func (w *world) outdateStandby() {
	w.mu.Lock()
	all := w.allMachines()
	w.mu.Unlock()
	if len(all) < 3 {
		return
	}
	began := time.Now()
	defer func() { w.opts.Length += time.Since(began) }() // the other faults get their full time
	standby, last := all[0], len(all)-1
	for _, m := range all[:last-1] {
		w.changeFounder(m, false)
	}
	w.mu.Lock()
	standby.leaving = true // keeps it from starting
	w.stop(standby, w.coinFlip())
	w.mu.Unlock()
	w.changeFounder(all[last-1], false)

	w.mu.Lock()
	w.tracef("the power fails, and the standby %s starts before the only voter", standby.id)
	standby.leaving = false
	restartAll := crashAllAndStartOneFirst(w, standby)
	w.mu.Unlock()
	time.Sleep(standbyLead)
	w.restart(all[last])
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	if err := w.awaitReady(ctx, all[last].id); err != nil {
		w.traceViolation(fmt.Errorf("the only voter does not start after a standby that remembers other voters: %w", err))
	}

	w.mu.Lock()
	restartAll()
	w.mu.Unlock()
	for _, m := range slices.Backward(all[:last]) {
		w.changeFounder(m, true)
	}
}

// changeFounder adds m to the list of founders or takes it out. It waits until every running node has the list, and has
// seen the change of m's vote.
func (w *world) changeFounder(m *machine, isFounder bool) {
	w.mu.Lock()
	m.isFounder = isFounder
	for _, other := range w.allMachines() {
		if other.leaving {
			other.founders = w.founderAddrs() // the rollout must not wait for it
		}
	}
	w.mu.Unlock()
	for giveUp := time.Now().Add(2 * recoveryTimeout); !w.foundersAreVoters(); time.Sleep(time.Second) {
		if time.Now().After(giveUp) {
			w.traceViolation(fmt.Errorf("the vote of %s does not follow the list of founders", m.id))
			return
		}
	}
}

// foundersAreVoters reports whether the founders are the voters, according to each node that is not leaving. It takes w.mu.
func (w *world) foundersAreVoters() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.allMachines() {
		if m.leaving {
			continue
		}
		if m.process == nil {
			return false
		}
		status := m.process.node().Status()
		isWrong := func(s raftlease.Member) bool { return w.machines[s.ID] == nil || s.Voter != w.machines[s.ID].isFounder }
		if status.Leader == "" || slices.ContainsFunc(status.Members, isWrong) {
			return false
		}
	}
	return w.machineWithOutdatedFounders() == nil
}
