package demo

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	takeoverSlack     = 3 * time.Second // how long a takeover may take beyond the TTL
	maxDetectionDelay = time.Second     // how long a resumed holder may take to detect the expiry
)

// checkResult is the result of checking one guarantee.
type checkResult struct {
	Guarantee   string `json:"promise"`
	Description string `json:"what"`
	Passed      bool   `json:"held"`
	Evidence    string `json:"evidence"`
}

// checkAll checks the guarantees of a cluster.
func (l *ledger) checkAll() []checkResult {
	return []checkResult{l.checkExclusion(), l.checkTokenOrder(), l.checkTakeoverTime(), l.checkExpiryDetection(), l.checkDurability(), l.checkFencing()}
}

// failedChecks describes the checks that failed.
func failedChecks(checks []checkResult) []string {
	var names []string
	for _, c := range checks {
		if !c.Passed {
			names = append(names, c.Guarantee+" "+c.Description+" ("+c.Evidence+")")
		}
	}
	return names
}

// checkExclusion checks that no two reported tenures overlap, and that each write was made during its tenure.
func (l *ledger) checkExclusion() checkResult {
	c := checkResult{Guarantee: "G1", Description: "one holder at a time"}
	tenures := l.sortedTenures()
	for i, t := range tenures {
		for _, earlier := range tenures[:i] {
			if earlier.end() > t.startedAt && !earlier.forgotten {
				c.Evidence = fmt.Sprintf("%s still held token %d for another %v when %s started with token %d",
					earlier.node, earlier.token, roundToMillisecond(earlier.end()-t.startedAt), t.node, t.token)
				return c
			}
		}
	}
	writes := 0
	for _, w := range l.writes {
		if w.stale || !w.accepted {
			continue
		}
		writes++
		if t := l.findTenure(w.node, w.token); t == nil || w.at < t.startedAt || w.at > t.end()+deadlineTolerance {
			c.Evidence = fmt.Sprintf("%s wrote with token %d outside its grant", w.node, w.token)
			return c
		}
	}
	c.Passed = len(tenures) > 0 && writes > 0
	c.Evidence = fmt.Sprintf("%d grants, %d writes, no overlap", len(tenures), writes)
	return c
}

// checkTokenOrder checks that every grant has a larger token than all earlier grants, and that the tokens of the writes
// that the resource accepted never decrease.
func (l *ledger) checkTokenOrder() checkResult {
	c := checkResult{Guarantee: "G2", Description: "every grant has a higher token"}
	var highest uint64
	var seen []string
	for _, t := range l.sortedTenures() {
		if t.token <= highest {
			c.Evidence = fmt.Sprintf("%s was granted token %d after token %d", t.node, t.token, highest)
			return c
		}
		highest = t.token
		seen = append(seen, fmt.Sprint(t.token))
	}
	highest = 0
	for _, w := range l.writes {
		if w.accepted && w.token < highest {
			c.Evidence = fmt.Sprintf("token %d was accepted after token %d", w.token, highest)
			return c
		}
		if w.accepted {
			highest = w.token
		}
	}
	c.Passed = len(seen) > 0
	c.Evidence = strings.Join(seen, " < ")
	return c
}

// checkTakeoverTime checks that a grant lasts for its TTL, and not much longer.
func (l *ledger) checkTakeoverTime() checkResult {
	c := checkResult{Guarantee: "G3", Description: fmt.Sprintf("takeover %v to %v after the last renewal", ttl, ttl+takeoverSlack)}
	c.Passed = len(l.takeovers) > 0
	var seen []string
	for _, t := range l.takeovers {
		c.Passed = c.Passed && t.duration >= ttl && t.duration <= ttl+takeoverSlack
		seen = append(seen, fmt.Sprintf("%s %v", t.scenario, roundToMillisecond(t.duration)))
	}
	c.Evidence = strings.Join(seen, ", ")
	return c
}

// checkExpiryDetection checks that a frozen holder detects by itself that its grant has ended.
func (l *ledger) checkExpiryDetection() checkResult {
	c := checkResult{Guarantee: "G4", Description: "the holder detects expiry by itself", Evidence: "no frozen holder was resumed"}
	if l.holderResumed {
		c.Passed = l.detectionDelay <= maxDetectionDelay
		c.Evidence = fmt.Sprintf("%v after resuming", roundToMillisecond(l.detectionDelay))
	}
	return c
}

// checkDurability checks that a killed node recovers the acknowledged state.
func (l *ledger) checkDurability() checkResult {
	return checkResult{
		Guarantee: "G5", Description: "a killed node recovers its state", Passed: l.lastTokenBeforeRestart > 0 && l.nextTokenAfterRestart > l.lastTokenBeforeRestart,
		Evidence: fmt.Sprintf("last token %d, next token %d", l.lastTokenBeforeRestart, l.nextTokenAfterRestart),
	}
}

// checkFencing checks that the resource rejected every write with a stale token.
func (l *ledger) checkFencing() checkResult {
	c := checkResult{Guarantee: "G7", Description: "the resource rejects a stale token"}
	stale := 0
	for _, w := range l.writes {
		if w.stale && w.accepted {
			c.Evidence = fmt.Sprintf("a stale write with token %d was accepted", w.token)
			return c
		}
		if w.stale {
			stale++
		}
	}
	c.Passed = stale > 0
	c.Evidence = fmt.Sprintf("%d stale write rejected", stale)
	return c
}

// checkSQLFreeze summarizes the checks of the freeze on the SQL table.
func (l *ledger) checkSQLFreeze() checkResult {
	c := checkResult{Guarantee: "SQL", Description: "the same freeze with a SQL table", Evidence: "no holder was frozen"}
	if len(l.takeovers) == 0 || !l.holderResumed {
		return c
	}
	fencing := l.checkFencing()
	c.Passed = l.checkExclusion().Passed && l.checkTakeoverTime().Passed && l.checkExpiryDetection().Passed && fencing.Passed
	c.Evidence = fmt.Sprintf("takeover in %v, expiry detected in %v, %s", roundToMillisecond(l.takeovers[0].duration), roundToMillisecond(l.detectionDelay), fencing.Evidence)
	return c
}

// checkLossOnRaft checks that the holder still wrote with the same token more than a TTL after one node lost its
// latest writes. The cluster must have renewed the grant since.
func (l *ledger) checkLossOnRaft() checkResult {
	c := checkResult{Guarantee: "Raft loss", Description: "the holder keeps its lease", Evidence: "the lease ended after one node lost writes"}
	c.Passed = slices.ContainsFunc(l.writes, func(w resourceWrite) bool {
		return w.token == l.loss.token && w.accepted && w.at > l.loss.at+ttl
	})
	if c.Passed {
		c.Evidence = fmt.Sprintf("%s kept writing with token %d", l.loss.holder, l.loss.token)
	}
	return c
}

// checkLossOnSQL checks that two workers held the lease after the database lost its latest writes, for at most the TTL,
// and that the resource rejected the first holder once it had seen the second.
func (l *ledger) checkLossOnSQL() checkResult {
	c := checkResult{Guarantee: "SQL loss", Description: "fencing rejects one of two holders", Evidence: "no two workers held the lease at once"}
	if order := l.checkTokenOrder(); !order.Passed {
		c.Evidence = order.Evidence
		return c
	}
	first, tenures := l.findTenure(l.loss.holder, l.loss.token), l.sortedTenures()
	next := slices.IndexFunc(tenures, func(t tenure) bool { return t.startedAt > l.loss.at })
	if first == nil || next < 0 || first.end() <= tenures[next].startedAt {
		return c
	}
	overlap, rejected := first.end()-tenures[next].startedAt, 0
	for _, w := range l.writes {
		if w.token == first.token && !w.accepted {
			rejected++
		}
	}
	c.Passed = overlap <= ttl && rejected > 0
	c.Evidence = fmt.Sprintf("%s and %s both held the lease for %v; fencing rejected %d of %[1]s's writes",
		first.node, tenures[next].node, roundToMillisecond(overlap), rejected)
	return c
}

// roundToMillisecond rounds d for display.
func roundToMillisecond(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
