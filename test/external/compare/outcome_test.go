package compare

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/oracle"
)

// outcome is the result of a scenario on one store.
type outcome struct {
	overlap              time.Duration // how long both workers considered their grants valid
	longestWithoutHolder time.Duration // the longest time since the fault in which no worker had a valid grant
	longestWithoutGrants time.Duration // the longest time since the fault in which the store granted nothing

	// rejected and accepted count the stale writes. A write is stale if it reached the resource after a write under a
	// newer grant.
	rejected, accepted int

	holds      []oracle.Hold
	violations []error // what the oracle found in the holds
}

// grant identifies a grant. The token alone does not, because a store that lost data may repeat it.
type grant struct {
	worker string
	token  uint64
}

// outcome computes the scenario's outcome from the workers' reports.
func (s *testbed) outcome() outcome {
	s.mu.Lock()
	defer s.mu.Unlock()
	var o outcome
	holdIndex := map[grant]int{} // the index of each grant in o.holds
	for _, x := range s.writes {
		g, at := grant{x.worker, x.token}, x.checkedAt.Sub(s.began)
		i, known := holdIndex[g]
		if !known {
			i, holdIndex[g] = len(o.holds), len(o.holds)
			o.holds = append(o.holds, oracle.Hold{Name: jobName, Owner: x.worker, Token: x.token, From: at})
		}
		o.holds[i].To = at
		switch late := i < len(o.holds)-1; {
		case late && x.accepted:
			o.accepted++
		case late:
			o.rejected++
		}
	}
	o.violations = oracle.CheckHolds(o.holds)
	o.overlap, o.longestWithoutHolder = totalOverlap(o.holds), longestGap(o.holds, s.faultAt.Sub(s.began))
	slices.SortFunc(s.probeGrantTimes, time.Time.Compare)
	for i, at := range s.probeGrantTimes[1:] {
		if at.After(s.faultAt) {
			o.longestWithoutGrants = max(o.longestWithoutGrants, at.Sub(s.probeGrantTimes[i]))
		}
	}
	return o
}

// totalOverlap returns how long holds of different owners overlapped.
func totalOverlap(holds []oracle.Hold) (sum time.Duration) {
	for i, h := range holds {
		for _, k := range holds[:i] {
			if h.Owner != k.Owner {
				sum += max(0, min(h.To, k.To)-max(h.From, k.From))
			}
		}
	}
	return sum
}

// longestGap returns the length of the longest interval without a hold. It ignores intervals that end before the time
// from.
func longestGap(holds []oracle.Hold, from time.Duration) (longest time.Duration) {
	holds = slices.SortedFunc(slices.Values(holds), func(a, b oracle.Hold) int { return int(a.From - b.From) })
	until := holds[0].From
	for _, h := range holds {
		if h.From > from {
			longest = max(longest, h.From-until)
		}
		until = max(until, h.To)
	}
	return longest
}

// staleWrites returns what the resource did with stale writes.
func (o outcome) staleWrites() staleWrites {
	switch {
	case o.accepted > 0:
		return staleAccepted
	case o.rejected > 0:
		return staleRejected
	}
	return noStaleWrites
}

// row returns the cells of o in the table.
func (o outcome) row() []string {
	overlap, stale := "no", string(o.staleWrites())
	if o.overlap > 0 {
		overlap = "**yes**, " + formatSeconds(o.overlap)
	}
	switch o.staleWrites() {
	case staleAccepted:
		stale += fmt.Sprintf(" (%d)", o.accepted)
	case staleRejected:
		stale += fmt.Sprintf(" (%d)", o.rejected)
	}
	return []string{overlap, stale, formatSeconds(o.longestWithoutHolder), formatSeconds(o.longestWithoutGrants)}
}

// formatSeconds formats d, or a dash if d is too short to measure with a probe every 25 ms.
func formatSeconds(d time.Duration) string {
	if d < 100*time.Millisecond {
		return "–"
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}
