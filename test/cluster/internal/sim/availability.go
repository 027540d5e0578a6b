package sim

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// sampleInterval is the time between two samples of the cluster's conditions.
const sampleInterval = 100 * time.Millisecond

// recheckInterval is the time between two checks after a disk stall. One check is not enough there, because goroutines
// of the term that the stall has ended sleep for up to maxRaftBackoff, and can pause grants that have already resumed.
const recheckInterval = time.Second

// availabilityCheck is a set of test calls, one per node of the majority, that must succeed within the obligation's
// bound.
type availabilityCheck struct {
	obligation
	began        time.Time
	pendingCalls atomic.Int32
	cancel       context.CancelFunc
	counted      bool // Coverage.Tested includes this check
	restarted    bool // allowReelection has restarted the time limit
}

// allowReelection restarts the time limit if a node that loses large packets has won an election during the check, which
// docs/reference/limits.md lists as an exception to G9. It does so only once, so a node that keeps winning fails the check.
func (c *availabilityCheck) allowReelection(now obligation) {
	if !c.restarted && now.sizeLimitedTerm > c.term {
		c.began, c.restarted = time.Now(), true
	}
}

// Coverage says how thoroughly the availability of the cluster was checked.
type Coverage struct {
	// Tested counts, for each of Bounds, the checks whose conditions lasted for the whole bound. Only those could fail.
	Tested map[time.Duration]int
	// Samples counts the moments at which the conditions were sampled, and Covered those at which a bound applied.
	Samples, Covered int
}

// Bounds returns the longest outages that the simulation allows, from the best conditions to the worst.
func Bounds() []time.Duration {
	return []time.Duration{lanBound, unreachableBound, distantBound, holdTime}
}

// Add adds the counts of other to c.
func (c *Coverage) Add(other Coverage) {
	if c.Tested == nil {
		c.Tested = map[time.Duration]int{}
	}
	for bound, n := range other.Tested {
		c.Tested[bound] += n
	}
	c.Samples, c.Covered = c.Samples+other.Samples, c.Covered+other.Covered
}

// checkAvailability checks the guarantee after every change of the conditions, and repeatedly after a disk stall,
// until stop is called. stop returns the number of checks that have passed.
func (w *world) checkAvailability() (stop func() (passed int, coverage Coverage)) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	var passed atomic.Int32
	coverage := Coverage{Tested: map[time.Duration]int{}}
	running.Go(func() {
		current := &availabilityCheck{cancel: noop}
		defer func() { current.cancel() }()
		for number := 0; ctx.Err() == nil; time.Sleep(sampleInterval) {
			next := w.currentObligation(current)
			coverage.Samples++
			if next.majority != nil || w.holdApplies.Load() {
				coverage.Covered++
			}
			current.allowReelection(next)
			recheck := w.recentDiskStall.active() && time.Since(current.began) >= recheckInterval
			switch pending := current.pendingCalls.Load() > 0; {
			// A change outside the majority also starts a new check, unless the current check is still waiting for its
			// calls.
			case next.key != current.key, (next.outsideConditions != current.outsideConditions || recheck) && !pending:
				current.cancel()
				number++
				current = w.startCheck(next, number, &passed)
			case current.majority == nil, current.counted, time.Since(current.began) < current.bound:
			case pending:
				for _, r := range next.majority {
					w.tracef("%+v", r.status)
				}
				w.reportViolation(fmt.Errorf("G9: at %v, a responsive majority has not served calls for %v: %s; others: %s", w.now(), current.bound, current.key, next.outsideConditions))
				return
			default:
				current.counted = true
				coverage.Tested[current.bound]++
			}
		}
	})
	return func() (int, Coverage) {
		cancel()
		running.Wait()
		return int(passed.Load()), coverage
	}
}

// startCheck starts acquiring a lease on every node of the majority. If large packets are being lost, it also writes a
// value that is larger than one packet.
func (w *world) startCheck(o obligation, number int, passed *atomic.Int32) *availabilityCheck {
	ctx, cancel := context.WithCancel(context.Background())
	c := &availabilityCheck{obligation: o, began: time.Now(), cancel: cancel}
	c.pendingCalls.Store(int32(len(o.majority)))
	if o.anyNode {
		c.pendingCalls.Store(1)
	}
	for _, r := range o.majority {
		name, node := fmt.Sprintf("check-%d-%s", number, r.status.ID), r.process.node()
		w.goroutines.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(sampleInterval) {
				g, err := node.Acquire(ctx, name, "check", 5*time.Second)
				if err == nil && o.largePacketsLost {
					err = node.Put(ctx, g, make([]byte, 2*maxPacketSize))
					_ = node.Put(ctx, g, nil) // keeps the state small
				}
				w.tracef("%s: %v", name, err)
				if err != nil {
					continue
				}
				if c.pendingCalls.Add(-1) == 0 {
					passed.Add(1)
					cancel()
				}
				return
			}
		})
	}
	return c
}
