package oracle

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// Kind is the type of an operation.
type Kind string

// The kinds of operations.
const (
	Acquire Kind = "acquire"
	Wait    Kind = "wait for" // a blocking acquire; the store releases a grant whose response is not delivered
	Renew   Kind = "renew"
	Release Kind = "release"
	Get     Kind = "get"
	Put     Kind = "put"
	Erase   Kind = "erase" // the loss of all disks: the data is gone, but a grant still lasts until its deadline
)

// Result is the outcome of an operation as its caller saw it.
type Result string

// The results.
const (
	Succeeded   Result = "done"
	Refused     Result = "refused" // the name is held, or the grant is lost
	NotExecuted Result = "not done"
	Unknown     Result = "unknown" // also if no response arrived, or the caller died first
)

// Never is the return time of an operation without a response. It may take effect at any time after its call.
const Never = time.Duration(math.MaxInt64)

// Operation is one call to a store, for one name.
type Operation struct {
	Name         string
	Kind         Kind
	Caller       int // calls of one caller do not overlap
	Call, Return time.Duration

	Owner    string        // the caller; for Get, the holder that was read, or "" if the name was free
	Token    uint64        // the grant's token; for an acquire, the token that was granted
	ValidFor time.Duration // how long after Call the caller may rely on the grant
	Data     string        // for Put, a unique value; for Get, the value that was read

	Result      Result
	HolderOwner string // for a refused acquire, the current holder
	HolderToken uint64
}

// String implements fmt.Stringer. It includes every field that CheckHistory uses, so that a trace can be checked
// again.
func (o Operation) String() string {
	s := fmt.Sprintf("%v-%v %s %s %q token %d: %s", o.Call, o.Return, o.Owner, o.Kind, o.Name, o.Token, o.Result)
	if o.HolderOwner != "" {
		s += fmt.Sprintf(", held by %s with token %d", o.HolderOwner, o.HolderToken)
	}
	if o.ValidFor != 0 {
		s += fmt.Sprintf(", lasts %v", o.ValidFor)
	}
	if o.Data != "" {
		s += fmt.Sprintf(", data %q", o.Data)
	}
	return s
}

// leaseState is the model's state for one name.
type leaseState struct {
	token          uint64 // the highest known token; if tokenKnown, that of the live grant
	live           bool
	tokenKnown     bool // if false, no caller has seen the live grant's token, which is above token
	owner          string
	earliestExpiry time.Duration // the earliest time at which the live grant may expire
	lastExpiry     time.Duration // the time of the last expiry; no later operation can have returned before it
	data           string        // outlives the grant
}

// released returns l after a release of its grant.
func (l leaseState) released() leaseState {
	return leaseState{token: l.token, lastExpiry: l.lastExpiry, data: l.data}
}

// expired returns l after the expiry of its grant.
func (l leaseState) expired() leaseState {
	return leaseState{token: l.token, lastExpiry: max(l.lastExpiry, l.earliestExpiry), data: l.data}
}

// matchGrant reports whether the live grant can be that of owner with token. If so, it returns l with that token.
func (l leaseState) matchGrant(owner string, token uint64) (leaseState, bool) {
	if !l.live || l.owner != owner || l.tokenKnown && l.token != token || !l.tokenKnown && token <= l.token {
		return l, false
	}
	l.token, l.tokenKnown = token, true
	return l, true
}

// extended returns l after the renewal o.
func (l leaseState) extended(o Operation) leaseState {
	l.earliestExpiry = max(l.earliestExpiry, o.Call+o.ValidFor)
	return l
}

// step returns the states that can follow l if o executes and has its recorded result. It returns none if that
// result is impossible in l.
func (l leaseState) step(o Operation) []leaseState {
	if o.Return < l.lastExpiry {
		return nil
	}
	after := l.apply(o)
	// The grant may expire spontaneously, but not before the promised time. All that is known about when o took
	// effect is that it was before o returned.
	if l.live && o.Return >= l.earliestExpiry {
		after = append(after, l.expired().apply(o)...)
	}
	return after
}

// apply is like step, but without a preceding expiry.
func (l leaseState) apply(o Operation) []leaseState {
	if o.Result == NotExecuted {
		return []leaseState{l}
	}
	switch o.Kind {
	case Acquire, Wait:
		return l.acquire(o)
	case Renew:
		return l.renew(o)
	case Release:
		if o.Result == Refused {
			return nil // a store never refuses a release
		}
		held, mine := l.matchGrant(o.Owner, o.Token)
		switch {
		case mine && o.Result == Unknown:
			return []leaseState{l, held.released()}
		case mine:
			return []leaseState{held.released()}
		}
		return []leaseState{l}
	case Get:
		if o.Result != Succeeded {
			return []leaseState{l}
		}
		if o.Owner == "" {
			return stateIf(l, !l.live && l.data == o.Data)
		}
		held, ok := l.matchGrant(o.Owner, o.Token)
		return stateIf(held, ok && l.data == o.Data)
	case Put:
		return l.put(o)
	case Erase:
		l.data = ""
		return []leaseState{l}
	}
	return nil
}

func (l leaseState) acquire(o Operation) []leaseState {
	granted := leaseState{token: o.Token, live: true, tokenKnown: true, owner: o.Owner, earliestExpiry: o.Call + o.ValidFor, lastExpiry: l.lastExpiry, data: l.data}
	switch o.Result {
	case Succeeded:
		if l.live {
			held, mine := l.matchGrant(o.Owner, o.Token)
			return stateIf(held.extended(o), mine)
		}
		return stateIf(granted, o.Token > l.token)
	case Refused:
		if o.HolderOwner == "" {
			return []leaseState{l} // a wait that timed out implies nothing about any particular moment
		}
		held, ok := l.matchGrant(o.HolderOwner, o.HolderToken)
		return stateIf(held, ok && o.HolderOwner != o.Owner)
	}
	granted.token, granted.tokenKnown, granted.earliestExpiry = l.token, false, o.earliestUnreportedExpiry()
	switch {
	case !l.live:
		return []leaseState{l, granted}
	case l.owner == o.Owner:
		return []leaseState{l, l.extended(o)}
	}
	return []leaseState{l}
}

// earliestUnreportedExpiry returns the earliest end of a grant that was created by o, an acquire of unknown
// outcome.
func (o Operation) earliestUnreportedExpiry() time.Duration {
	if o.Kind == Wait {
		return o.Call // the store releases it automatically
	}
	return o.Call + o.ValidFor
}

func (l leaseState) renew(o Operation) []leaseState {
	held, mine := l.matchGrant(o.Owner, o.Token)
	switch {
	case o.Result == Succeeded:
		return stateIf(held.extended(o), mine)
	case o.Result == Refused:
		return stateIf(l, !mine)
	case mine:
		return []leaseState{l, held.extended(o)}
	}
	return []leaseState{l}
}

// put applies a write, which succeeds only for the live grant (G7).
func (l leaseState) put(o Operation) []leaseState {
	held, mine := l.matchGrant(o.Owner, o.Token)
	held.data = o.Data
	switch {
	case o.Result == Succeeded:
		return stateIf(held, mine)
	case o.Result == Refused:
		return stateIf(l, !mine)
	case mine:
		return []leaseState{l, held}
	}
	return []leaseState{l}
}

func stateIf(l leaseState, ok bool) []leaseState {
	if !ok {
		return nil
	}
	return []leaseState{l}
}

// model describes a single name. Operations on different names are independent, because tokens are compared only
// within a name.
var model = (&porcupine.NondeterministicModel{
	Init: func() []any { return []any{leaseState{}} },
	Step: func(state, input, _ any) []any {
		var after []any
		for _, l := range state.(leaseState).step(input.(Operation)) {
			after = append(after, l)
		}
		return after
	},
	Equal: func(a, b any) bool { return a == b },
}).ToModel()

// withoutIrrelevant returns ops without the operations that cannot explain any result: those that were not
// executed, and those of unknown outcome whose effect was never observed or could equally be that of another
// operation. If any order explains all results, then so does one in which these had no effect. Each of them would
// double the search space.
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

// withoutRedundantAcquires returns ops without the acquires of unknown outcome that no order needs. An owner that
// retries during an outage leaves dozens of them, and the search would try every subset.
//
// This accepts no additional history: an omitted acquire had no effect, which its result allows. Nor does it reject
// a valid one: such an acquire is needed only to create a grant whose token some operation mentions, so an owner
// with n tokens needs at most n. If n others can substitute for a needed acquire, at least one of them is available
// to do so.
func withoutRedundantAcquires(ops []Operation) []Operation {
	tokens := map[string][]uint64{} // by owner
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
		if timedOut = timedOut || !time.Now().Before(end); timedOut {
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
