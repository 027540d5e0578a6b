package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

// The holders write about one entry per second, which any member follows, and frequent snapshots let a member skip what
// it has missed. So some runs have a steady load, one distant member with a slow disk, and only the snapshots that a node
// takes in production.

const (
	// steadyLoadRate is the load of such a run, in entries per second. With appends of 16 entries, a member that is 150 ms
	// away would follow half of it.
	steadyLoadRate = 100
	// steadyLoadLead is how long the load lasts before the first failover.
	steadyLoadLead = 15 * time.Second
	// steadyLoadOdds is the number of runs with random faults for each one with a steady load.
	steadyLoadOdds = 8
)

// drawSteadyLoad adds a steady load to some of the runs that have harmful faults and need no frequent snapshots. It has its own
// generator, so that a seed determines the same faults with or without the load.
func drawSteadyLoad(o *Options) {
	needsSnapshots := slices.Contains(o.Faults, "diverged log") || slices.Contains(o.Faults, "large snapshot")
	if rand.New(rand.NewPCG(o.Seed, 3)).IntN(steadyLoadOdds) == 0 && !needsSnapshots && !onlyHarmless(o.Faults) {
		o.SteadyLoad = true
	}
}

// failOverUnderLoad makes a follower distant and slow, starts the load, and then stops another machine. The random
// faults begin only after the bound on that failover, because they would restart its check, and let the follower catch up.
func (w *world) failOverUnderLoad() {
	w.startSteadyLoad()
	w.mu.Lock()
	leader := w.leader()
	if leader == nil || len(w.machineIDs) == 1 {
		w.mu.Unlock()
		return
	}
	distant := w.randomOther(leader)
	distant.networkDelay.Store(int64(w.randomDuration(maxDistance/3, maxDistance)))
	distant.writeTime.Store(int64(maxWriteTime))
	victim := w.randomOther(distant)
	w.tracef("%s is %v away, under a steady load", distant.id, time.Duration(distant.networkDelay.Load()))
	w.mu.Unlock()

	time.Sleep(steadyLoadLead)
	w.mu.Lock()
	w.stop(victim, w.coinFlip())
	w.mu.Unlock()
	time.Sleep(distantBound + time.Second)
	w.restartAsync(victim)
}

// startSteadyLoad writes to the log until Options.Length has passed.
func (w *world) startSteadyLoad() {
	w.goroutines.Go(func() {
		tick := time.NewTicker(2 * time.Second / steadyLoadRate)
		defer tick.Stop()
		for ; w.now() < w.opts.Length; <-tick.C {
			if p := w.leaderProcess(); p != nil { // a call through the distant member would slow the load down
				writeTwoEntries(p)
			}
		}
	})
}

// leaderProcess returns the process of a node that considers itself the leader, or nil. It takes w.mu.
func (w *world) leaderProcess() *process {
	w.mu.Lock()
	defer w.mu.Unlock()
	if leader := w.leader(); leader != nil {
		return leader.process
	}
	return nil
}

// writeTwoEntries locks and unlocks a name that no other holder uses. The faults may make it fail.
func writeTwoEntries(p *process) {
	ctx, cancel := context.WithTimeout(p.ctx, time.Second)
	defer cancel()
	if g, err := p.node().Acquire(ctx, "load", "load", time.Second); err == nil {
		_ = p.node().Release(ctx, g)
	}
}
