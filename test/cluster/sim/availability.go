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

// These constants are the longest outages that the availability guarantee allows (G9 in docs/DESIGN.md).
const (
	// lanBound applies on a LAN, if the leader works or has failed entirely.
	lanBound = 2500 * time.Millisecond
	// unreachableBound applies if the leader's heartbeats arrive, but it loses large packets or receives nothing.
	unreachableBound = 7500 * time.Millisecond
	// distantBound applies to voters that are up to maxDistance apart.
	distantBound = 9500 * time.Millisecond
)

// sampleInterval is the time between two samples of the cluster's conditions.
const sampleInterval = 100 * time.Millisecond

// obligation is what the availability guarantee requires at one moment: the nodes of majority must serve calls
// within bound.
type obligation struct {
	majority []runningNode
	bound    time.Duration
	// largePacketsLost is true if some path drops large packets. The check then has to send a large message.
	largePacketsLost bool
	// key identifies the majority and the bound. The time limit restarts whenever the key changes.
	key               string
	outsideConditions string // describes the conditions of the nodes outside the majority
}

// availabilityCheck is a set of test calls, one per node of the majority, that must succeed within the obligation's
// bound.
type availabilityCheck struct {
	obligation
	began        time.Time
	pendingCalls atomic.Int32
	cancel       context.CancelFunc
}

// checkAvailability checks the guarantee after every change of the conditions, until stop is called.
// stop returns the number of checks that have passed.
func (w *world) checkAvailability() (stop func() (passed int)) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	var passed atomic.Int32
	running.Go(func() {
		current := &availabilityCheck{cancel: noop}
		defer func() { current.cancel() }()
		for number := 0; ctx.Err() == nil; time.Sleep(sampleInterval) {
			next := w.currentObligation(current.obligation)
			// A change outside the majority also starts a new check, unless the current check is still waiting for its
			// calls.
			if next.key != current.key || next.outsideConditions != current.outsideConditions && current.pendingCalls.Load() == 0 {
				current.cancel()
				number++
				current = w.startCheck(next, number, &passed)
			} else if current.pendingCalls.Load() > 0 && time.Since(current.began) >= current.bound {
				for _, r := range next.majority {
					w.tracef("%+v", r.status)
				}
				w.reportViolation(fmt.Errorf("G9: at %v, a responsive majority has not served calls for %v: %s; others: %s", w.now(), current.bound, current.key, next.outsideConditions))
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

// startCheck starts acquiring a lease on every node of the majority. If large packets are being lost, it also writes a
// value that is larger than one packet.
func (w *world) startCheck(o obligation, number int, passed *atomic.Int32) *availabilityCheck {
	ctx, cancel := context.WithCancel(context.Background())
	c := &availabilityCheck{obligation: o, began: time.Now(), cancel: cancel}
	c.pendingCalls.Store(int32(len(o.majority)))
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
				}
				return
			}
		})
	}
	return c
}

// currentObligation returns what the guarantee requires now, or the zero value if the guarantee does not apply. It
// prefers the previous majority, so that a repair elsewhere does not restart the time limit.
func (w *world) currentObligation(previous obligation) obligation {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.runningNodes()
	waitsForOldLeases := slices.ContainsFunc(all, func(r runningNode) bool { return strings.Contains(r.status.Waiting, "previous cluster") })
	if w.clusterForming || waitsForOldLeases || w.transfersInFlight.Load() > 0 || w.failedTransferPause.active() {
		return obligation{}
	}
	var found obligation
	for members := 1; members < 1<<len(all); members++ {
		var inside, outside []runningNode
		for i, r := range all {
			if members&(1<<i) != 0 {
				inside = append(inside, r)
			} else {
				outside = append(outside, r)
			}
		}
		o, applies := w.obligationOf(inside, outside)
		if applies && o.key == previous.key {
			return o
		}
		if applies && (found.majority == nil || o.bound < found.bound || o.bound == found.bound && len(o.majority) > len(found.majority)) {
			found = o
		}
	}
	return found
}

// obligationOf returns what the guarantee requires of the group inside, and reports whether the guarantee applies to
// that group. outside contains all other nodes. w.mu is held.
func (w *world) obligationOf(inside, outside []runningNode) (o obligation, applies bool) {
	o = obligation{majority: inside, bound: lanBound}
	leads := false
	for _, a := range inside {
		if a.condition != healthy || !a.seesMajority(inside) {
			return o, false
		}
		for _, b := range inside {
			switch c := w.pathCondition(a.process.host, b.process.host); {
			case a.process == b.process:
			case c > distantPath:
				return o, false
			case c == distantPath:
				o.bound = distantBound
			}
		}
		leads = leads || a.status.State == "leader"
		o.key += a.status.Owner + " "
	}
	for _, r := range outside {
		c := w.conditionSeenBy(inside, r)
		o.outsideConditions += fmt.Sprint(r.status.Owner, ":", c, " ")
		switch {
		case c == failed:
		case c == sizeLimited && o.bound != distantBound:
			o.bound, o.largePacketsLost = unreachableBound, true
		case leads && r.status.State != "leader":
		case c == inboundCut && o.bound != distantBound:
			o.bound = unreachableBound
		default: // r may be or become the leader, and it is neither healthy nor completely failed
			return o, false
		}
	}
	o.key += fmt.Sprintf("within %v, large packets lost: %t", o.bound, o.largePacketsLost)
	return o, true
}

// conditionSeenBy returns the condition of r as the nodes of group see it. It returns degraded if they see different
// conditions.
func (w *world) conditionSeenBy(group []runningNode, r runningNode) condition {
	if r.condition == failed {
		return failed
	}
	var seen []condition
	for _, g := range group {
		c := max(r.condition, w.pathCondition(g.process.host, r.process.host))
		if c == failed && w.pathBetween(r.process.host, g.process.host).configuredCondition != failed {
			c = inboundCut
		}
		seen = append(seen, c)
	}
	if slices.Min(seen) != slices.Max(seen) {
		return degraded
	}
	return seen[0]
}
