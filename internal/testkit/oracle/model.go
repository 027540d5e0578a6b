package oracle

import (
	"time"

	"github.com/anishathalye/porcupine"
)

// leaseState is the model's state for one name.
type leaseState struct {
	token          uint64 // the highest known token; if tokenKnown, it is the live grant's token
	live           bool
	tokenKnown     bool // if false, no caller has seen the live grant's token, which is above token
	owner          string
	earliestExpiry time.Duration // the earliest time at which the live grant may expire
	lastExpiry     time.Duration // the time of the last expiry; no later operation can have returned before it
	data           string        // the lease's data, which outlives the grant
}

// afterRelease returns l after a release of its grant.
func (l leaseState) afterRelease() leaseState {
	return leaseState{token: l.token, lastExpiry: l.lastExpiry, data: l.data}
}

// afterExpiry returns l after the expiry of its grant.
func (l leaseState) afterExpiry() leaseState {
	return leaseState{token: l.token, lastExpiry: max(l.lastExpiry, l.earliestExpiry), data: l.data}
}

// matchGrant reports whether the live grant can have this owner and token. If so, it returns l with the token marked as
// known.
func (l leaseState) matchGrant(owner string, token uint64) (leaseState, bool) {
	if !l.live || l.owner != owner || (l.tokenKnown && l.token != token) || (!l.tokenKnown && token <= l.token) {
		return l, false
	}
	l.token, l.tokenKnown = token, true
	return l, true
}

// afterRenewal returns l after the renewal o.
func (l leaseState) afterRenewal(o Operation) leaseState {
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
	// The grant may expire by itself, but not before earliestExpiry. o took effect at some time before it returned, so
	// the grant may have expired first if o returned late enough.
	if l.live && o.Return >= l.earliestExpiry {
		after = append(after, l.afterExpiry().apply(o)...)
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
			return []leaseState{l, held.afterRelease()}
		case mine:
			return []leaseState{held.afterRelease()}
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
			return stateIf(held.afterRenewal(o), mine)
		}
		return stateIf(granted, o.Token > l.token)
	case Refused:
		if o.HolderOwner == "" {
			return []leaseState{l} // a blocking acquire that timed out does not show who held the name, or when
		}
		held, ok := l.matchGrant(o.HolderOwner, o.HolderToken)
		return stateIf(held, ok && o.HolderOwner != o.Owner)
	}
	granted.token, granted.tokenKnown, granted.earliestExpiry = l.token, false, o.earliestUnreportedExpiry()
	switch {
	case !l.live:
		return []leaseState{l, granted}
	case l.owner == o.Owner:
		return []leaseState{l, l.afterRenewal(o)}
	}
	return []leaseState{l}
}

// earliestUnreportedExpiry returns the earliest time at which a grant can end if o, an acquire of unknown outcome,
// created it.
func (o Operation) earliestUnreportedExpiry() time.Duration {
	if o.Kind == Wait {
		return o.Call // the store releases an undelivered grant automatically
	}
	return o.Call + o.ValidFor
}

func (l leaseState) renew(o Operation) []leaseState {
	held, mine := l.matchGrant(o.Owner, o.Token)
	switch {
	case o.Result == Succeeded:
		return stateIf(held.afterRenewal(o), mine)
	case o.Result == Refused:
		return stateIf(l, !mine)
	case mine:
		return []leaseState{l, held.afterRenewal(o)}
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

// model is the porcupine model of a single lease name. Operations on different names are independent, because tokens
// are compared only within a name.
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
