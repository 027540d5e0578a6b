package oracle

import (
	"cmp"
	"slices"
	"time"
)

// withoutIrrelevant returns ops without the operations that cannot explain any result. It drops the operations that
// were not executed. It also drops an operation of unknown outcome if its effect was never observed, or if another
// operation could have had the same effect. If any order explains all results, then so does an order in which the
// dropped operations had no effect. Keeping one would double the search space.
func withoutIrrelevant(ops []Operation) []Operation {
	type grant struct {
		owner string
		token uint64
	}
	released := map[grant]time.Duration{} // the start of the first call that may have released each grant
	for _, o := range ops {
		g := grant{o.Owner, o.Token}
		if first, ok := released[g]; o.Kind == Release && o.Result == Unknown && (!ok || o.Call < first) {
			released[g] = o.Call
		}
	}
	reported := map[grant]time.Duration{} // the start of the first call that returned each grant
	for _, o := range ops {
		if o.Result == Succeeded && (o.Kind == Acquire || o.Kind == Wait) {
			g := grant{o.Owner, o.Token}
			if first, ok := reported[g]; !ok || o.Call < first {
				reported[g] = o.Call
			}
		}
	}
	read := map[string]bool{}               // data that some Get returned
	hadUnreportedGrant := map[string]bool{} // owners that were seen with a grant that no acquire had returned to them
	for _, o := range ops {
		if o.Kind == Get {
			read[o.Data] = true
		}
		g := grant{o.Owner, o.Token}
		if o.Result == Refused && o.HolderOwner != "" {
			g = grant{o.HolderOwner, o.HolderToken}
		}
		if first, ok := reported[g]; o.Result != Unknown && g.token != 0 && (!ok || o.Return < first) {
			hadUnreportedGrant[g.owner] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(ops), func(o Operation) bool {
		switch {
		case o.Result == NotExecuted:
			return true
		case o.Result != Unknown:
			return false
		case o.Kind == Release:
			return o.Call > released[grant{o.Owner, o.Token}]
		case o.Kind == Put:
			return !read[o.Data]
		case o.Kind == Acquire || o.Kind == Wait:
			return !hadUnreportedGrant[o.Owner]
		}
		return true
	})
}

// withoutRedundantAcquires returns ops without the acquires of unknown outcome that are not needed to explain any
// result. An owner that retries during an outage leaves dozens of them, and the search would try every subset.
//
// Pruning never makes an invalid history pass: an omitted acquire is treated as having had no effect, which an unknown
// outcome allows. Nor does it make a valid history fail. Such an acquire is needed only to create a grant whose token
// some operation mentions, so an owner with n tokens needs at most n acquires. An acquire is omitted only if n others
// can substitute for it, so at least one of those is free to do so.
func withoutRedundantAcquires(ops []Operation) []Operation {
	tokens := map[string][]uint64{} // the distinct tokens of each owner
	noteToken := func(owner string, token uint64) {
		if token != 0 && !slices.Contains(tokens[owner], token) {
			tokens[owner] = append(tokens[owner], token)
		}
	}
	var rest, unknown, kept []Operation
	for _, o := range ops {
		if o.Result == Unknown && (o.Kind == Acquire || o.Kind == Wait) {
			unknown = append(unknown, o)
			continue
		}
		rest = append(rest, o)
		noteToken(o.Owner, o.Token)
		noteToken(o.HolderOwner, o.HolderToken)
	}
	slices.SortStableFunc(unknown, func(a, b Operation) int { return cmp.Compare(a.Call, b.Call) })
	for _, o := range unknown {
		substitutes := 0
		for _, earlier := range kept {
			if earlier.Owner == o.Owner && earlier.Return >= o.Return && earlier.earliestUnreportedExpiry() <= o.earliestUnreportedExpiry() {
				substitutes++
			}
		}
		if substitutes < len(tokens[o.Owner]) {
			kept = append(kept, o)
		}
	}
	return append(rest, kept...)
}
