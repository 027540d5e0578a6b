package leasetest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var invalidCases = []testCase{
	{"G8 an acquire with bad input names the fields", 0, invalidAcquire},
	{"G8 a waiting acquire with bad input names the fields", needWaiter, invalidAcquireWait},
	{"G8 a renewal with bad input names the fields", 0, invalidRenew},
	{"G8 a release with bad input names the fields", 0, invalidRelease},
	{"G8 a put with bad input names the fields", needDataStore, invalidPut},
	{"G8 a read with bad input names the fields", needInspector, invalidRead},
	{"G8 a watch with a bad prefix names the field", needWatcher, invalidWatch},
}

// badNames returns strings that are invalid as names and as owners.
func badNames() []string {
	return []string{
		"", strings.Repeat("n", 256), strings.Repeat("é", 128), strings.Repeat("n", 1<<20),
		"bad\xff", "\xc3", "\xed\xa0\x80", "nul\x00", "\x00", "line\nbreak", "tab\t", "\rreturn", "esc\x1b[0m", "del\x7f", "c1\u0085",
		" leading", "trailing ", " ", "\u00a0no-break", "ideographic\u3000", "line separator\u2028",
	}
}

// badPrefixes returns invalid prefixes. Unlike a name, a prefix may be empty or end in a space.
func badPrefixes() []string { return []string{strings.Repeat("n", 256), "bad\xff", "\xc3"} }

func (e *env) badTTLs() []time.Duration {
	return []time.Duration{
		0, 1, -1, -time.Second, 1500 * time.Microsecond, e.shortTTL + 500*time.Microsecond, e.shortTTL + 1,
		math.MaxInt64, math.MinInt64,
	}
}

func badTokens() []uint64 { return []uint64{0, 1 << 53, 1<<53 + 1, 1 << 63, math.MaxUint64} }

// assertInvalid checks that a call fails with one InvalidError that names exactly the given fields.
func (e *env) assertInvalid(what string, do func(ctx context.Context) error, fields ...string) {
	e.Helper()
	err := e.callWithRetry(what, do)
	var bad *lease.InvalidError
	if !errors.As(err, &bad) || !errors.Is(err, lease.ErrInvalid) {
		e.Errorf("%s: error %v (%T), want a *lease.InvalidError (G8)", what, err, err)
		return
	}
	var named []string
	for _, f := range bad.Faults {
		named = append(named, f.Field)
		if f.Value == "" || f.Allowed == "" {
			e.Errorf("%s: Fault %+v has an empty Value or Allowed (G8)", what, f)
		}
	}
	slices.Sort(named)
	slices.Sort(fields)
	named = slices.Compact(named)
	if !slices.Equal(named, fields) {
		e.Errorf("%s: InvalidError lists the fields %q, want %q (G8)", what, named, fields)
	}
}

func quoteShort(s string) string {
	if len(s) > 40 {
		return fmt.Sprintf("%.20q… of %d bytes", s, len(s))
	}
	return fmt.Sprintf("%q", s)
}

// assertRejectsBadAcquires calls f with every kind of invalid argument to an acquire.
func (e *env) assertRejectsBadAcquires(f func(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error)) {
	e.Helper()
	try := func(name, owner string, ttl time.Duration, fields ...string) {
		e.Helper()
		var g lease.Grant
		what := fmt.Sprintf("name %s, owner %s, ttl %v", quoteShort(name), quoteShort(owner), ttl)
		e.assertInvalid(what, func(ctx context.Context) (err error) {
			g, err = f(ctx, name, owner, ttl)
			return err
		}, fields...)
		if g != (lease.Grant{}) {
			e.Errorf("%s: got grant %+v with an error, want the zero Grant", what, g)
		}
	}
	for _, bad := range badNames() {
		try(bad, "a", e.longTTL, "name")
		try(e.leaseName("x"), bad, e.longTTL, "owner")
		try(bad, bad, 0, "name", "owner", "ttl")
	}
	for _, bad := range e.badTTLs() {
		try(e.leaseName("x"), "a", bad, "ttl")
	}
}

func invalidAcquire(e *env) {
	e.assertRejectsBadAcquires(e.store(0).Acquire)
	e.acquire(e.store(0), e.leaseName("x"), "b", e.longTTL) // nothing was granted
}

func invalidAcquireWait(e *env) {
	held := e.acquire(e.store(0), e.leaseName("x"), "b", e.longTTL)
	e.assertRejectsBadAcquires(e.store(0).(lease.Waiter).AcquireWait) // must fail immediately, without queuing
	e.assertHeld(e.store(0), held)
}

// assertRejectsBadGrants calls f with every kind of invalid grant.
func (e *env) assertRejectsBadGrants(f func(ctx context.Context, g lease.Grant) error) {
	e.Helper()
	try := func(g lease.Grant, fields ...string) {
		e.Helper()
		what := fmt.Sprintf("name %s, owner %s, token %d", quoteShort(g.Name), quoteShort(g.Owner), g.Token)
		e.assertInvalid(what, func(ctx context.Context) error { return f(ctx, g) }, fields...)
	}
	for _, bad := range badNames() {
		try(lease.Grant{Name: bad, Owner: "a", Token: 1}, "name")
		try(lease.Grant{Name: e.leaseName("x"), Owner: bad, Token: 1}, "owner")
	}
	for _, bad := range badTokens() {
		try(lease.Grant{Name: e.leaseName("x"), Owner: "a", Token: bad}, "token")
	}
	try(lease.Grant{}, "name", "owner", "token")
}

func invalidRenew(e *env) {
	g := e.acquire(e.store(0), e.leaseName("x"), "a", e.longTTL)
	renew := func(g lease.Grant, ttl time.Duration) func(ctx context.Context) error {
		return func(ctx context.Context) error {
			_, err := e.store(0).Renew(ctx, g, ttl)
			return err
		}
	}
	e.assertRejectsBadGrants(func(ctx context.Context, g lease.Grant) error { return renew(g, e.longTTL)(ctx) })
	for _, bad := range e.badTTLs() {
		e.assertInvalid(fmt.Sprintf("ttl %v", bad), renew(g.Grant, bad), "ttl")
		e.assertInvalid(fmt.Sprintf("zero grant, ttl %v", bad), renew(lease.Grant{}, bad), "name", "owner", "token", "ttl")
	}
	e.renew(e.store(0), g.Grant, e.longTTL)
}

func invalidRelease(e *env) {
	g := e.acquire(e.store(0), e.leaseName("x"), "a", e.longTTL)
	e.assertRejectsBadGrants(e.store(0).Release)
	e.assertHeld(e.store(0), g)
}

func invalidPut(e *env) {
	d := e.store(0).(lease.DataStore)
	put := func(g lease.Grant, length int) func(ctx context.Context) error {
		return func(ctx context.Context) error { return d.Put(ctx, g, make([]byte, length)) }
	}
	e.assertRejectsBadGrants(func(ctx context.Context, g lease.Grant) error { return put(g, 1)(ctx) })
	g := e.acquire(e.store(0), e.leaseName("x"), "a", e.longTTL)
	for _, n := range []int{lease.MaxDataLen + 1, 1 << 20} {
		e.assertInvalid(fmt.Sprintf("%d bytes of data", n), put(g.Grant, n), "data")
	}
	e.assertInvalid("zero grant and too much data", put(lease.Grant{}, lease.MaxDataLen+1), "name", "owner", "token", "data")
	e.assertHeld(e.store(0), g)
}

func invalidRead(e *env) {
	i := e.store(0).(lease.Inspector)
	for _, bad := range badNames() {
		e.assertInvalid("get "+quoteShort(bad), func(ctx context.Context) error {
			_, err := i.Get(ctx, bad)
			return err
		}, "name")
	}
	for _, bad := range badPrefixes() {
		e.assertInvalid("list "+quoteShort(bad), func(ctx context.Context) error {
			_, err := i.List(ctx, bad)
			return err
		}, "prefix")
	}
}

func invalidWatch(e *env) {
	for _, bad := range badPrefixes() {
		e.assertInvalid("watch "+quoteShort(bad), func(ctx context.Context) error {
			return e.store(0).(lease.Watcher).Watch(ctx, bad, 0, func(lease.Event) error { return nil })
		}, "prefix")
	}
}
