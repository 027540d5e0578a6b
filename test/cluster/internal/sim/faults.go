package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
)

// faultKinds contains all faults, keyed by the names that Options.Faults uses. Each function injects its fault and
// returns a function that repairs it. w.mu is held during both calls. Faults are drawn from the sorted names, so adding
// or renaming a fault changes what every seed does.
var faultKinds = map[string]func(w *world, victim *machine) (repair func()){
	"crash":      crashNode,
	"crash all":  crashAll,
	"torn write": crashInWrite,
	"close":      closeGracefully,
	"successor":  startSuccessor,
	"reopen":     reopenNode,
	"rush":       closeUnderLoad,
	"cut off":    cutOff,
	"cut link":   cutLink,
	"split":      partition,
	"slow links": slowDownLinks,
	"loss":       makeLinksLossy,
	"transfer":   transferOverSlowLinks,
	"pass on":    transferToAny,
	"insist":     transferRepeatedly,
	"join":       joinGuest,
	"remove":     removeGuest,
	"registry":   disturbRegistry,
	"wipe":       wipeDisk,
	"copy":       startOnDiskCopy,
	"old copy":   rollBackDisk,
	"readdress":  changeAddresses,
	"stranger":   startForeignNode,
	"suspend":    suspendMachine,
	"pause":      pauseProcess,
	"slow disk":  slowDownLogWrites,
	"slow flush": slowDownAllWrites,
	"slow disks": slowDownAllDisks,
	"hung disk":  hangLogWrites,
	"bad disk":   failLogWrites,
	"hung write": hangNextWrite,
	"bad write":  failNextWrite,
	"time jump":  jumpWallClock,
	"slew":       slewClock,
	"twin":       shareOwner,
	"client":     startClient,
	"handover":   handOverToLastWaiter,
	"give up":    giveUpWaiting,
	"crowd":      queueManyWaiters,
	"watchers":   startManyWatchers,

	"late acquire":       acquireLate,
	"disk stall":         stallDisk,
	"shared disk stall":  stallAllDisks,
	"diverged log":       divergeLog,
	"large snapshot":     forceLargeSnapshot,
	"narrow links":       limitBandwidth,
	"scheduling delay":   starveCPU,
	"stall":              injectStall,
	"distance":           makeDistant,
	"latency":            raiseLatency,
	"partial partition":  partitionPartially,
	"unequal disks":      makeDisksUnequal,
	"connection resets":  resetConnections,
	"large packets lost": dropLargePackets,
	"wrong clock":        restartWithWrongDate,
	"lose all disks":     loseAllDisks,
	"lose record":        loseRecord,
	staleStandby:         crashAllAndStartOneFirst,

	"silent DNS":     dnsFault("silent DNS"),
	"failing DNS":    dnsFault("failing DNS"),
	"withdrawn name": dnsFault("withdrawn name"),
	"dead address":   dnsFault("dead address"),
	"new IP":         changeIP,
}

// harmlessFaults are the faults that break nothing. In a run with only these, calls must be prompt and there must
// be no unrequested election.
var harmlessFaults = map[string]bool{
	"copy": true, "old copy": true, "pass on": true, "twin": true, "client": true, "handover": true, "crowd": true, "watchers": true,
	"slow flush": true, "lose record": true, "give up": true, "late acquire": true,
}

func onlyHarmless(faults []string) bool {
	return !slices.ContainsFunc(faults, func(k string) bool { return !harmlessFaults[k] })
}

// leaderChangingFaults are the harmless faults that change the leader.
var leaderChangingFaults = map[string]bool{"old copy": true, "pass on": true, "twin": true}

func noop() {}

// Kinds returns the names of all kinds of faults.
func Kinds() []string { return slices.Sorted(maps.Keys(faultKinds)) }

// drawFaultKinds returns a few random kinds of faults. Runs that mix all kinds find fewer bugs.
func (w *world) drawFaultKinds() []string {
	all := Kinds()
	harmlessOnly := w.faultRand.rng.IntN(5) == 0
	if harmlessOnly {
		all = slices.DeleteFunc(all, func(k string) bool { return !harmlessFaults[k] })
	}
	w.faultRand.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	drawn := all[:min(len(all), 1+w.faultRand.rng.IntN(5))]
	if !harmlessOnly && w.chance(0.2) { // draw this fault more often, because the bugs that it finds need several coincidences
		drawn = append(drawn, "diverged log")
	}
	return drawn
}

// injectFaults injects random faults until Options.Length has passed, and returns their number.
func (w *world) injectFaults() int {
	rng := w.forkRand()
	n := 0
	for w.now() < w.opts.Length {
		time.Sleep(time.Duration(rng.Int64N(int64(5 * time.Second))))
		kind := w.opts.Faults[rng.IntN(len(w.opts.Faults))]
		w.mu.Lock()
		victim := w.machines[w.machineIDs[rng.IntN(len(w.machineIDs))]]
		if lead := w.leader(); lead != nil && rng.IntN(2) == 0 {
			victim = lead
		}
		w.tracef("%s at %s", kind, victim.id)
		repair := faultKinds[kind](w, victim)
		w.mu.Unlock()
		n++
		tracedRepair := func() {
			w.tracef("%s at %s is repaired", kind, victim.id)
			repair()
		}
		w.afterRandomDelay(maxRepairDelay, func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.holding && holdableFaults[kind] {
				w.heldRepairs = append(w.heldRepairs, tracedRepair)
				return
			}
			tracedRepair()
		})
	}
	return n
}

// repairAll repairs every link, disk and machine, and restarts all nodes that are down. No scheduled repair may be
// outstanding.
func (w *world) repairAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.siteDistance.Store(0)
	for _, a := range w.machineIDs {
		for _, b := range w.machineIDs {
			w.setLink(a, b, memnet.Link{})
		}
		w.machines[a].disk.setFault(nil)
		w.machines[a].maxSchedulingDelay.Store(0)
		w.machines[a].networkDelay.Store(0)
		w.machines[a].writeTime.Store(0)
		w.restartAsync(w.machines[a])
	}
}

// restartAsync restarts the node of m in the background, unless it is running.
func (w *world) restartAsync(m *machine) { w.goroutines.Go(func() { w.restart(m) }) }

// crashNode kills the process on m, and returns a function that restarts the node.
func crashNode(w *world, m *machine) func() {
	w.stop(m, true)
	return func() { w.restartAsync(m) }
}

func closeGracefully(w *world, m *machine) func() {
	w.stop(m, false)
	return func() { w.restartAsync(m) }
}

func reopenNode(w *world, m *machine) func() {
	w.reopen(m)
	return noop
}

func crashAll(w *world, _ *machine) func() {
	for _, id := range w.machineIDs {
		w.stop(w.machines[id], true)
	}
	return func() {
		for _, id := range w.machineIDs {
			w.restartAsync(w.machines[id])
		}
	}
}

// disturbRegistry makes the registry slow, lossy or unreachable, for all nodes or for some.
func disturbRegistry(w *world, _ *machine) func() {
	if w.registry == nil {
		return noop
	}
	var affected []*clustertest.Place
	onlySome := w.coinFlip()
	for _, id := range w.machineIDs {
		if !onlySome || w.coinFlip() {
			affected = append(affected, w.machines[id].place)
		}
	}
	set := func(l clustertest.Link) {
		for _, p := range affected {
			p.SetLink(l)
		}
	}
	link := clustertest.Link{Cut: w.coinFlip(), Delay: time.Duration(w.randomFloat() * float64(3*time.Second)), Lose: w.randomFloat() / 2}
	set(link)
	return func() { set(clustertest.Link{}) }
}

// maxRepairDelay is the longest time until a fault is repaired.
const maxRepairDelay = 10 * time.Second

func jumpWallClock(w *world, m *machine) func() {
	d := time.Duration((2*w.randomFloat() - 1) * float64(2*time.Hour))
	if !m.clock.countsSuspends {
		return noop // without a boot clock that counts suspends, a backward jump could hide a suspend
	}
	m.clock.jump(d)
	return func() { m.clock.jump(-d) }
}

// maxSuspend is the longest suspend or pause. It is shorter than holdTime, so every machine has resumed when the faults
// are no longer held.
const maxSuspend = 18 * time.Second

// suspendMachine stops a machine, as closing a laptop's lid does. The simulation cannot stop the machine's timers, but
// its monotonic clock stops, its messages are delayed and its holders do not act.
func suspendMachine(w *world, m *machine) func() {
	m.clock.suspend(time.Duration(w.randomFloat()*float64(maxSuspend)), true)
	return noop
}

// pauseProcess stops a process, as a debugger does. It is like suspendMachine, except that the clocks keep running.
func pauseProcess(w *world, m *machine) func() {
	m.clock.suspend(time.Duration(w.randomFloat()*float64(maxSuspend)), false)
	return noop
}
