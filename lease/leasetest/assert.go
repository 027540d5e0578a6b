package leasetest

import (
	"errors"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// assertHigherToken checks that the token of g is higher than that of an earlier grant.
func (e *env) assertHigherToken(g, earlier lease.Grant) {
	e.Helper()
	if g.Token <= earlier.Token {
		e.Errorf("%q: token %d granted after %d, want a higher token (G2)", g.Name, g.Token, earlier.Token)
	}
}

// assertHeld checks that another owner's acquire is refused with a HeldError that describes g.
func (e *env) assertHeld(s lease.Store, g timedGrant) *lease.HeldError {
	e.Helper()
	_, err := e.tryAcquire(s, g.Name, "stranger", e.shortTTL)
	if err == nil {
		e.Fatalf("%q was granted to another owner while %q holds it with token %d (G1)", g.Name, g.Owner, g.Token)
	}
	var h *lease.HeldError
	if !errors.As(err, &h) || !errors.Is(err, lease.ErrHeld) {
		e.Fatalf("acquire %q held by %q: error %v (%T), want a *lease.HeldError", g.Name, g.Owner, err, err)
	}
	if h.Name != g.Name || h.Owner != g.Owner || h.Token != g.Token {
		e.Fatalf("HeldError has name %q, owner %q, token %d, want %q, %q, %d (G6)",
			h.Name, h.Owner, h.Token, g.Name, g.Owner, g.Token)
	}
	return h
}

// assertHeldUntil is like assertHeld, and also checks HeldError.Remaining. The lease must not expire before the time
// until, and the remaining time must not exceed maxTTL plus drift.
func (e *env) assertHeldUntil(s lease.Store, g timedGrant, until time.Time, maxTTL time.Duration) {
	e.Helper()
	h := e.assertHeld(s, g)
	if now := time.Now(); now.Add(h.Remaining).Before(until) {
		e.Errorf("%q: HeldError.Remaining is %v, which ends %v before the TTL granted to %q (G3)",
			g.Name, h.Remaining, until.Sub(now)-h.Remaining, g.Owner)
	}
	if h.Remaining <= 0 || h.Remaining > lease.Longer(maxTTL)+time.Millisecond {
		e.Errorf("%q: HeldError.Remaining is %v, want more than 0 and at most the TTL %v plus drift", g.Name, h.Remaining, maxTTL)
	}
}

// assertLost checks that err is a LostError that describes g.
func (e *env) assertLost(what string, err error, g lease.Grant) *lease.LostError {
	e.Helper()
	var l *lease.LostError
	if !errors.As(err, &l) || !errors.Is(err, lease.ErrLost) {
		e.Fatalf("%s: error %v (%T), want a *lease.LostError", what, err, err)
	}
	if l.Name != g.Name || l.Owner != g.Owner || l.Token != g.Token || l.Reason == "" {
		e.Errorf("%s: LostError has name %q, owner %q, token %d, reason %q, want %q, %q, %d and a reason (G6)",
			what, l.Name, l.Owner, l.Token, l.Reason, g.Name, g.Owner, g.Token)
	}
	return l
}

// assertNotRenewable checks that g cannot be renewed, and that the attempt did not affect live, the current grant
// of the lease. live is nil if the lease is free.
func (e *env) assertNotRenewable(s lease.Store, g lease.Grant, live *timedGrant) {
	e.Helper()
	_, err := e.tryRenew(s, g, e.longTTL)
	what := "renew " + g.Name
	l := e.assertLost(what, err, g)
	switch {
	case live == nil:
		if l.NewOwner != "" || l.NewToken != 0 {
			e.Errorf("%s: LostError has NewOwner %q and NewToken %d, want none", what, l.NewOwner, l.NewToken)
		}
	case l.NewOwner != "" && (l.NewOwner != live.Owner || l.NewToken != live.Token):
		e.Errorf("%s: LostError has NewOwner %q and NewToken %d, want %q and %d", what, l.NewOwner, l.NewToken, live.Owner, live.Token)
	}
	if live != nil {
		e.assertHeld(s, *live)
	}
}
