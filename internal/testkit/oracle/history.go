package oracle

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// pruneAndSearch removes irrelevant operations, and searches for an order of the rest that explains all results. It
// gives up at the time end. The search reads the clock itself instead of using porcupine's timeout. That timeout is a
// timer, which cannot fire during a search when preemption is off, as in tools/replay.
func pruneAndSearch(ops []Operation, end time.Time) porcupine.CheckResult {
	return search(withoutRedundantAcquires(withoutIrrelevant(ops)), end)
}

// search is like pruneAndSearch, but keeps all operations.
func search(ops []Operation, end time.Time) porcupine.CheckResult {
	history := make([]porcupine.Operation, 0, len(ops))
	for _, o := range ops {
		history = append(history, porcupine.Operation{
			ClientId: o.Caller, Input: o, Call: int64(o.Call), Return: int64(o.Return),
		})
	}
	timedOut, bounded := false, model
	bounded.StepContext = nil
	bounded.Step = func(state, input, output any) (bool, any) {
		timedOut = timedOut || !time.Now().Before(end)
		if timedOut {
			return false, nil
		}
		return model.Step(state, input, output)
	}
	switch ok := porcupine.CheckOperations(bounded, history); {
	case ok:
		return porcupine.Ok
	case timedOut:
		return porcupine.Unknown
	}
	return porcupine.Illegal
}

// unreportedAttempt reports whether the acquire o may have received a grant that its result does not show. If so, it
// returns that attempt as an operation of unknown outcome. The caller never learned of such a grant, and so never
// relied on it.
func (o Operation) unreportedAttempt() (_ Operation, possible bool) {
	switch {
	case o.Kind == Wait && o.Result == Refused:
		// The lease may have been granted after the caller gave up, and is then released.
		o.Return = Never
	case (o.Kind == Acquire || o.Kind == Wait) && (o.Result == Succeeded || (o.Result == Refused && o.Return-o.Call >= time.Second)):
		// A store that retries within a call may have lost the response to an earlier attempt. After that grant
		// ended, the name was granted again, to the same owner or to another.
	default:
		return o, false
	}
	o.Kind, o.Result, o.Token, o.HolderOwner, o.HolderToken = Wait, Unknown, 0, "", 0
	return o, true
}

// duplicateUnknownWaits returns ops with a second copy of each wait of unknown outcome. A store retries within a
// call, so on a connection that breaks repeatedly, two attempts may be granted and both responses lost.
func duplicateUnknownWaits(ops []Operation) []Operation {
	return slices.Concat(ops, slices.DeleteFunc(slices.Clone(ops), func(o Operation) bool { return o.Kind != Wait || o.Result != Unknown }))
}

// CheckHistory returns nil if ops are linearizable. That means that some order of the operations explains all results,
// where each operation takes effect between its call and its return, and grants expire only when allowed. Then no grant
// was lost, duplicated or ended early (G1, G2, G3, G6). CheckHistory also returns an error if checking the history of
// one name takes longer than limit.
func CheckHistory(ops []Operation, limit time.Duration) error {
	byName := map[string][]Operation{}
	for _, o := range ops {
		byName[o.Name] = append(byName[o.Name], o)
		if attempt, possible := o.unreportedAttempt(); possible {
			byName[o.Name] = append(byName[o.Name], attempt)
		}
	}
	var errs []error
	for name, ops := range byName {
		end := time.Now().Add(limit)
		result := pruneAndSearch(ops, end)
		if result == porcupine.Illegal { // try this search only as a fallback, because it takes longer
			result = pruneAndSearch(duplicateUnknownWaits(ops), end)
		}
		switch result {
		case porcupine.Unknown:
			errs = append(errs, fmt.Errorf("history of %d operations of %q: undecided after %v", len(ops), name, limit))
		case porcupine.Illegal:
			errs = append(errs, fmt.Errorf("history of %d operations of %q: no order of them explains %w", len(ops), name, findFirstNonLinearizable(ops, time.Now().Add(limit))))
		}
	}
	return errors.Join(errs...)
}

// findFirstNonLinearizable returns an error that names the first operation at which the history stops being linearizable.
func findFirstNonLinearizable(ops []Operation, end time.Time) error {
	slices.SortFunc(ops, func(a, b Operation) int { return cmp.Compare(a.Return, b.Return) })
	for i, last := range ops {
		known := slices.Clone(ops[:i+1])
		for _, o := range ops[i+1:] {
			if o.Call < last.Return { // o was in flight, so it may already have taken effect
				o.Result, o.Return = Unknown, Never
				known = append(known, o)
			}
		}
		if pruneAndSearch(known, end) == porcupine.Illegal {
			return fmt.Errorf("the result %v", last)
		}
	}
	return errors.New("all results together")
}
