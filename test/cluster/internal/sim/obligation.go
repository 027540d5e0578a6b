package sim

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"
)

// These constants are the longest outages that the availability guarantee allows (G9 in docs/design/overview.md).
const (
	// lanBound applies on a LAN, if the leader works or has failed entirely.
	lanBound = 2500 * time.Millisecond
	// unreachableBound applies if the leader's heartbeats arrive, but it loses large packets or receives nothing.
	unreachableBound = 7500 * time.Millisecond
	// distantBound applies to voters that are up to maxDistance apart, and to partial partitions.
	distantBound = 9500 * time.Millisecond
)

// obligation is what the availability guarantee requires at one moment: the nodes of majority must serve calls
// within bound.
type obligation struct {
	majority []runningNode
	bound    time.Duration
	// anyNode is true if one grant is enough. In a partial partition, the leader may not reach every node of majority.
	anyNode bool
	// largePacketsLost is true if some path drops large packets. The check then has to send a large message.
	largePacketsLost bool
	// term is the highest term within majority. sizeLimitedTerm is the term of a leader that loses large packets, or 0.
	term, sizeLimitedTerm uint64
	// key identifies the majority and the bound. The time limit restarts whenever the key changes.
	key               string
	outsideConditions string // describes the conditions of the nodes outside the majority
}

// currentObligation returns what the guarantee requires now, or the zero value if the guarantee does not apply. It
// prefers the obligation of the current check, so that a repair elsewhere or a new leader does not restart the time
// limit.
func (w *world) currentObligation(current *availabilityCheck) obligation {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.ContainsFunc(w.allMachines(), func(m *machine) bool { return time.Duration(m.networkDelay.Load()) > maxDistance }) {
		w.highLatency.extend(latencyRecoveryTime)
	}
	all := w.runningNodes()
	if slices.ContainsFunc(all, func(r runningNode) bool { return strings.Contains(r.status.Waiting, "waiting for its disk") }) {
		w.recentDiskStall.extend(maxRaftBackoff + recheckInterval)
	}
	if w.waitsForNewCluster(all) || w.transferring() {
		return obligation{}
	}
	partial := w.partialPartitionObligation(all, current.obligation)
	if partial.anyNode && partial.key == current.key && current.pendingCalls.Load() > 0 {
		return partial
	}
	var found obligation
	for inside, outside := range groupsOf(all) {
		o, applies := w.obligationOf(inside, outside)
		if applies && o.key == current.key {
			return o
		}
		if applies && (found.majority == nil || o.bound < found.bound || (o.bound == found.bound && len(o.majority) > len(found.majority))) {
			found = o
		}
	}
	if found.majority == nil {
		return partial
	}
	return found
}

// waitsForNewCluster reports whether all disks were lost, and the next cluster may not grant yet. w.mu is held.
func (w *world) waitsForNewCluster(all []runningNode) bool {
	return w.clusterForming || slices.ContainsFunc(all, func(r runningNode) bool { return strings.Contains(r.status.Waiting, "nothing is granted for") })
}

// transferring reports whether a requested leadership transfer may be pausing grants.
func (w *world) transferring() bool {
	return w.transfersInFlight.Load() > 0 || w.failedTransferPause.active()
}

// groupsOf yields every non-empty subset of all, with the remaining nodes.
func groupsOf(all []runningNode) iter.Seq2[[]runningNode, []runningNode] {
	return func(yield func(inside, outside []runningNode) bool) {
		for members := 1; members < 1<<len(all); members++ {
			var inside, outside []runningNode
			for i, r := range all {
				if members&(1<<i) != 0 {
					inside = append(inside, r)
				} else {
					outside = append(outside, r)
				}
			}
			if !yield(inside, outside) {
				return
			}
		}
	}
}

// worstPathWithin returns the condition of the worst path between the nodes of group. It returns failed unless they are
// a responsive majority. w.mu is held.
func (w *world) worstPathWithin(group []runningNode) (worst condition) {
	for i, a := range group {
		if a.condition != healthy || !a.seesMajority(group) {
			return failed
		}
		for _, b := range group[:i] {
			worst = max(worst, w.conditionBetween(a, b))
		}
	}
	return worst
}

// hasMajority reports whether a responsive majority is connected by paths that are no worse than limit. w.mu is held.
func (w *world) hasMajority(all []runningNode, limit condition) bool {
	for inside := range groupsOf(all) {
		if w.worstPathWithin(inside) <= limit {
			return true
		}
	}
	return false
}

// partialPartitionObligation returns what the guarantee requires if some paths are cut, all others work, and a majority
// is connected. Otherwise it returns the zero value. w.mu is held.
func (w *world) partialPartitionObligation(all []runningNode, previous obligation) obligation {
	o := obligation{bound: distantBound, anyNode: true, key: "a partial partition:"}
	var cut, distant, leaderHeard bool
	for _, a := range all {
		if a.condition == failed {
			continue
		}
		if a.condition != healthy {
			return obligation{}
		}
		o.majority = append(o.majority, a)
		o.key += " " + a.status.Owner + " reaches"
		for _, b := range all {
			if b.process == a.process || b.condition == failed {
				continue
			}
			switch c := w.conditionBetween(a, b); {
			case c == failed:
				cut = true
			case c > distantPath:
				return obligation{}
			}
			if p := w.pathBetween(a.process.host, b.process.host); p.configuredCondition != failed {
				o.key += " " + b.status.ID
				distant = distant || p.distance() > 0
				leaderHeard = leaderHeard || a.status.State == "leader"
			}
		}
		o.key += ";"
	}
	// Replacing a distant leader that is still heard combines two cases of the guarantee, which has no bound for that.
	combined := distant && leaderHeard && o.key != previous.key
	if !cut || combined || w.highLatency.active() || !w.hasMajority(all, distantPath) {
		return obligation{}
	}
	return o
}

// obligationOf returns what the guarantee requires of the group inside, and reports whether the guarantee applies to
// that group. outside contains all other nodes. w.mu is held.
func (w *world) obligationOf(inside, outside []runningNode) (o obligation, applies bool) {
	o = obligation{majority: inside, bound: lanBound}
	switch worst := w.worstPathWithin(inside); {
	case worst > distantPath:
		return o, false
	case worst == distantPath:
		o.bound = distantBound
	default: // a distant leader's last message arrives, and it then gets four round trips
		for _, r := range inside {
			o.bound = max(o.bound, lanBound+9*w.distanceToLeader(r))
		}
	}
	leads := false
	for _, a := range inside {
		leads = leads || a.status.State == "leader"
		o.key += a.status.Owner + " "
		o.term = max(o.term, a.status.Term)
	}
	if !leads && w.highLatency.active() { // the last leader may have been further away than the guarantee covers
		return o, false
	}
	for _, r := range outside {
		c := w.conditionSeenBy(inside, r)
		// An unreachable leader that is also distant combines two cases of the guarantee, which has no bound for that.
		nearby := o.bound != distantBound && !slices.ContainsFunc(inside, func(r runningNode) bool { return w.distanceToLeader(r) > 0 }) &&
			w.pathBetween(r.process.host, inside[0].process.host).distance() == 0
		o.outsideConditions += fmt.Sprint(r.status.Owner, ":", c, " ")
		switch {
		case c == failed:
		case c == sizeLimited && nearby:
			o.bound, o.largePacketsLost = unreachableBound, true
			if r.status.State == "leader" {
				o.sizeLimitedTerm = max(o.sizeLimitedTerm, r.status.Term)
			}
		case leads && r.status.State != "leader":
		case c == inboundCut && nearby:
			o.bound = unreachableBound
		default: // r may be or become the leader, and it is neither healthy nor completely failed
			return o, false
		}
	}
	o.key += fmt.Sprintf("within %v, large packets lost: %t", o.bound, o.largePacketsLost)
	return o, true
}

// distanceToLeader returns the one-way delay from the leader that r still follows, which may have failed. w.mu is held.
func (w *world) distanceToLeader(r runningNode) time.Duration {
	if leader := w.machines[r.status.Leader]; leader != nil && leader.host != r.process.host {
		return w.pathBetween(leader.host, r.process.host).distance()
	}
	return 0
}

// conditionSeenBy returns the condition of r as the nodes of group see it. It returns degraded if they see different
// conditions.
func (w *world) conditionSeenBy(group []runningNode, r runningNode) condition {
	if r.condition == failed {
		return failed
	}
	var seen []condition
	for _, g := range group {
		c := max(r.condition, w.conditionBetween(g, r))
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
