package oracle

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// check prunes ops and searches for a valid order until end. The search reads the clock itself, because porcupine's
// timeout is a timer, and without preemption, as in tools/replay, no timer fires during a search.
func check(ops []Operation, end time.Time) porcupine.CheckResult {
	return search(withoutRedundantAcquires(withoutIrrelevant(ops)), end)
}

// search is like check, but does not prune ops.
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

// unreportedAttempt returns, as an operation of unknown outcome, a grant that the acquire o may have received in
// addition to its result. The caller never learned of such a grant, and so never relied on it.
func (o Operation) unreportedAttempt() (_ Operation, possible bool) {
	switch {
	case o.Kind == Wait && o.Result == Refused:
		// The lease may have been granted after the caller gave up, and is then released.
		o.Return = Never
	case (o.Kind == Acquire || o.Kind == Wait) && (o.Result == Succeeded || o.Result == Refused && o.Return-o.Call >= time.Second):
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

// CheckHistory returns nil if ops are linearizable: some order, with each operation placed between its call and its
// return and with expiries where they are allowed, explains all results. Then no grant was lost, duplicated or
// ended early (G1, G2, G3, G6). It also returns an error if it cannot decide the history of a name within limit.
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
		result := check(ops, end)
		if result == porcupine.Illegal { // only as a fallback, because this search takes longer
			result = check(duplicateUnknownWaits(ops), end)
		}
		switch result {
		case porcupine.Unknown:
			errs = append(errs, fmt.Errorf("history of %d operations of %q: undecided after %v", len(ops), name, limit))
		case porcupine.Illegal:
			errs = append(errs, fmt.Errorf("history of %d operations of %q: no order of them explains %w", len(ops), name, firstUnexplained(ops, time.Now().Add(limit))))
		}
	}
	return errors.Join(errs...)
}

// firstUnexplained returns an error that names the first result that the calls made until then cannot explain.
func firstUnexplained(ops []Operation, end time.Time) error {
	slices.SortFunc(ops, func(a, b Operation) int { return cmp.Compare(a.Return, b.Return) })
	for i, last := range ops {
		known := slices.Clone(ops[:i+1])
		for _, o := range ops[i+1:] {
			if o.Call < last.Return { // it may already have taken effect
				o.Result, o.Return = Unknown, Never
				known = append(known, o)
			}
		}
		if check(known, end) == porcupine.Illegal {
			return fmt.Errorf("the result %v", last)
		}
	}
	return errors.New("all results together")
}
