package sim

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
)

// Most faults are repaired sooner than the longer bounds of the availability guarantee end, and the guarantee has no
// bound for many combinations of faults. A cluster that never recovers by itself would go unnoticed. So a run ends by
// holding its last faults, with one majority connected.

const (
	// holdTime is how long the last faults are held, and the longest outage that is allowed meanwhile. It is longer than
	// any suspend, and than any scheduled repair followed by a hung write.
	holdTime = 30 * time.Second
	// holdPollInterval is the time between two checks of whether a majority is connected.
	holdPollInterval = 500 * time.Millisecond
)

// holdableFaults are the faults that can last for any length of time. The others need a timely repair, or are events.
var holdableFaults = map[string]bool{
	"crash": true, "close": true, "cut off": true, "cut link": true, "split": true, "partial partition": true, "slow links": true,
	"loss": true, "narrow links": true, "large packets lost": true, "distance": true, "latency": true, "scheduling delay": true,
	"slow disk": true, "slow flush": true, "hung disk": true, "bad disk": true,
	"silent DNS": true, "failing DNS": true, "withdrawn name": true, "dead address": true,
}

// holdFaults holds the faults that are in effect, except for those that keep every majority from being connected. It
// requires a grant when the hold begins and another when it ends. It reports whether both were required and made. They
// are not if no majority exists for holdTime, as while a new cluster waits for the leases of a lost one.
func (w *world) holdFaults() (tested bool) {
	w.mu.Lock()
	w.holding = true
	w.mu.Unlock()
	defer w.releaseAllFaults()
	defer w.holdApplies.Store(false)
	giveUp := time.Now().Add(holdTime)
	for time.Now().Before(giveUp) {
		if w.majorityIsConnected() {
			w.tracef("the faults are held")
			w.holdApplies.Store(true)
			if w.holdWhileConnected() {
				return true
			}
			w.holdApplies.Store(false)
		}
		w.releaseOldestFault()
		time.Sleep(holdPollInterval)
	}
	return false
}

// holdWhileConnected waits for holdTime, with a grant before and after. It returns false as soon as no majority is
// connected.
func (w *world) holdWhileConnected() bool {
	end := time.Now().Add(holdTime)
	if !w.requireGrant() {
		return false
	}
	for ; time.Now().Before(end); time.Sleep(holdPollInterval) {
		if !w.majorityIsConnected() {
			return false
		}
	}
	return w.requireGrant()
}

// requireGrant calls all nodes until one of them obtains a grant, and reports a violation if that takes holdTime. It
// returns false as soon as no majority is connected.
func (w *world) requireGrant() bool {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var granted atomic.Bool
	called := map[*raftlease.Node]bool{}
	for began := time.Now(); !granted.Load(); time.Sleep(sampleInterval) {
		if !w.majorityIsConnected() {
			return false
		}
		w.mu.Lock()
		all := w.runningNodes()
		w.mu.Unlock()
		for _, r := range all {
			node, name := r.process.node(), fmt.Sprint("held-", w.now(), "-", r.status.ID)
			if !called[node] {
				called[node] = true
				w.goroutines.Go(func() {
					for ; ctx.Err() == nil; time.Sleep(sampleInterval) {
						if _, err := node.Acquire(ctx, name, "check", lease.DefaultTTL); err == nil {
							granted.Store(true)
							return
						}
					}
				})
			}
		}
		if w.transferring() {
			began = time.Now()
		}
		if time.Since(began) >= holdTime {
			for _, r := range all {
				w.tracef("%+v", r.status)
			}
			w.reportViolation(fmt.Errorf("G9: at %v, no node has obtained a grant for %v, although a responsive majority is connected", w.now(), holdTime))
			break
		}
	}
	return true
}

func (w *world) majorityIsConnected() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.runningNodes()
	return !w.waitsForNewCluster(all) && w.hasMajority(all, remotePath)
}

// releaseOldestFault repairs the fault whose repair has been held back the longest. If there is none, it ends the
// scheduling delays, which are often never repaired.
func (w *world) releaseOldestFault() {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case len(w.heldRepairs) > 0:
		w.heldRepairs[0]()
		w.heldRepairs = w.heldRepairs[1:]
	case time.Since(w.began) > w.opts.Length+maxRepairDelay:
		for _, m := range w.allMachines() {
			m.maxSchedulingDelay.Store(0)
		}
	}
}

// releaseAllFaults makes the repairs that were held back, and waits until no write hangs any more.
func (w *world) releaseAllFaults() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, repair := range w.heldRepairs {
		repair()
	}
	w.holding, w.heldRepairs = false, nil
	for slices.ContainsFunc(w.allMachines(), func(m *machine) bool { return m.disk.slowPeriod.active() }) {
		w.mu.Unlock()
		time.Sleep(holdPollInterval)
		w.mu.Lock()
	}
}
