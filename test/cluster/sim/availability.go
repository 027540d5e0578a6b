package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The bounds of the availability guarantee (G9 in docs/DESIGN.md).
const (
	// lanBound applies on a LAN, if the leader works or has failed entirely.
	lanBound = 2500 * time.Millisecond
	// unreachableBound applies to a leader that is heard, but loses large packets or hears nothing.
	unreachableBound = 7500 * time.Millisecond
	// distantBound applies to voters that are up to maxDistance apart.
	distantBound = 9500 * time.Millisecond
)

// samplePause is the time between two samples of the conditions.
const samplePause = 100 * time.Millisecond

// obligation is what the guarantee demands at one moment: that these nodes serve calls within bound.
type obligation struct {
	majority []runner
	bound    time.Duration
	// largePacketsLost says that the check must send a message that does not pass every path.
	largePacketsLost bool
	// situation identifies the majority and the bound. The bound counts from its last change.
	situation string
	outside   string // describes the other nodes
}

// check is a set of calls that an obligation applies to.
type check struct {
	obligation
	began   time.Time
	pending atomic.Int32
	cancel  context.CancelFunc
}

// checkAvailability checks the guarantee after every change of the conditions, until stop is called.
// stop returns the number of checks that have passed.
func (w *world) checkAvailability() (stop func() (passed int)) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	var passed atomic.Int32
	running.Go(func() {
		current := &check{cancel: nothing}
		defer func() { current.cancel() }()
		for number := 0; ctx.Err() == nil; time.Sleep(samplePause) {
			next := w.obligation(current.obligation)
			// Any change outside the majority starts a check, unless one is still waiting for its calls.
			if next.situation != current.situation || next.outside != current.outside && current.pending.Load() == 0 {
				current.cancel()
				number++
				current = w.startCheck(next, number, &passed)
			} else if current.pending.Load() > 0 && time.Since(current.began) >= current.bound {
				for _, r := range next.majority {
					w.tell("%+v", r.status)
				}
				w.fault(fmt.Errorf("G9: at %v, a responsive majority has not served calls for %v: %s; others: %s", w.now(), current.bound, current.situation, next.outside))
				return
			}
		}
	})
	return func() int {
		cancel()
		running.Wait()
		return int(passed.Load())
	}
}

// startCheck acquires a lease on every node of the majority, and stores more than one packet with it.
func (w *world) startCheck(o obligation, number int, passed *atomic.Int32) *check {
	ctx, cancel := context.WithCancel(context.Background())
	c := &check{obligation: o, began: time.Now(), cancel: cancel}
	c.pending.Store(int32(len(o.majority)))
	for _, r := range o.majority {
		name, node := fmt.Sprintf("check-%d-%s", number, r.status.ID), r.process.node()
		w.work.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(samplePause) {
				g, err := node.Acquire(ctx, name, "check", 5*time.Second)
				if err == nil && o.largePacketsLost {
					err = node.Put(ctx, g, make([]byte, 2*maxPacket))
					_ = node.Put(ctx, g, nil) // keeps the state small
				}
				w.tell("%s: %v", name, err)
				if err != nil {
					continue
				}
				if c.pending.Add(-1) == 0 {
					passed.Add(1)
				}
				return
			}
		})
	}
	return c
}

// obligation returns what the guarantee demands now, or the zero value if its conditions do not hold.
// The previous majority is preferred, so that a repair elsewhere does not restart the bound.
func (w *world) obligation(previous obligation) obligation {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.runners()
	waitsForOldLeases := slices.ContainsFunc(all, func(r runner) bool { return strings.Contains(r.status.Waiting, "previous cluster") })
	if w.forming || waitsForOldLeases || w.transfers.Load() > 0 || w.failedTransfer.active() {
		return obligation{}
	}
	var found obligation
	for members := 1; members < 1<<len(all); members++ {
		var inside, outside []runner
		for i, r := range all {
			if members&(1<<i) != 0 {
				inside = append(inside, r)
			} else {
				outside = append(outside, r)
			}
		}
		o, applies := w.obligationOf(inside, outside)
		if applies && o.situation == previous.situation {
			return o
		}
		if applies && (found.majority == nil || o.bound < found.bound || o.bound == found.bound && len(o.majority) > len(found.majority)) {
			found = o
		}
	}
	return found
}

// obligationOf reports whether the guarantee applies to the nodes inside. w.mu is held.
func (w *world) obligationOf(inside, outside []runner) (o obligation, applies bool) {
	o = obligation{majority: inside, bound: lanBound}
	leads := false
	for _, a := range inside {
		if a.condition != healthy || !a.seesMajority(inside) {
			return o, false
		}
		for _, b := range inside {
			switch c := w.pathCondition(a.process.host, b.process.host); {
			case a.process == b.process:
			case c > far:
				return o, false
			case c == far:
				o.bound = distantBound
			}
		}
		leads = leads || a.status.State == "leader"
		o.situation += a.status.Owner + " "
	}
	for _, r := range outside {
		c := w.conditionFrom(inside, r)
		o.outside += fmt.Sprint(r.status.Owner, ":", c, " ")
		switch {
		case c == failed:
		case c == sizeLimited && o.bound != distantBound:
			o.bound, o.largePacketsLost = unreachableBound, true
		case leads && r.status.State != "leader":
		case c == deaf && o.bound != distantBound:
			o.bound = unreachableBound
		default: // it may be the leader or become it, and has neither failed nor is it healthy
			return o, false
		}
	}
	o.situation += fmt.Sprintf("within %v, large packets lost: %t", o.bound, o.largePacketsLost)
	return o, true
}

// conditionFrom returns the condition in which a group sees r. It is degraded unless all agree.
func (w *world) conditionFrom(group []runner, r runner) condition {
	if r.condition == failed {
		return failed
	}
	var seen []condition
	for _, g := range group {
		c := max(r.condition, w.pathCondition(g.process.host, r.process.host))
		if c == failed && w.path(r.process.host, g.process.host).configured != failed {
			c = deaf
		}
		seen = append(seen, c)
	}
	if slices.Min(seen) != slices.Max(seen) {
		return degraded
	}
	return seen[0]
}
