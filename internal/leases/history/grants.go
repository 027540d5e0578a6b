package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// MergeLive returns, in token order, the grants in h that ended at or after the given time, and the grants that are
// live in view. name limits the live grants to one lease; an empty name selects all leases.
func (h Holdings) MergeLive(view *state.Snapshot, name string, after time.Time) (all []lease.Holding) {
	for _, g := range h.Ended {
		if !g.Until.Before(after) {
			all = append(all, lease.Holding{
				Name: g.Name, Owner: g.Owner, Token: g.Token, TTL: g.TTL, Since: g.Since, Until: g.Until, End: string(g.End), Waited: g.Waited,
				Outcome: lease.Outcome(g.Outcome),
			})
		}
	}
	for l := range view.All(name) {
		if name != "" && l.Name != name {
			break // name sorts before all longer names with that prefix, so no later lease can match
		}
		if l.Token != 0 {
			since, waited := h.Live.Lookup(l.Token)
			all = append(all, lease.Holding{Name: l.Name, Owner: l.Owner, Token: l.Token, TTL: l.TTL, Since: since, Waited: waited})
		}
	}
	slices.SortFunc(all, func(a, b lease.Holding) int { return cmp.Compare(a.Token, b.Token) })
	return all
}
