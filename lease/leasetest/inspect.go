package leasetest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var inspectCases = []testCase{
	{"get returns the live grant", needInspector, getLive},
	{"get of a free name is not found", needInspector, getFree},
	{"list returns a prefix in byte order", needInspector, listPrefix},
	{"list compares the prefix byte by byte", needInspector, listLiteral},
}

func (e *env) inspector(i int) lease.Inspector { return e.store(i).(lease.Inspector) }

func getLive(e *env) {
	g := e.acquire(e.store(0), e.name("live"), "a", e.longTTL)
	for i := range len(e.stores) + 1 {
		e.assertRecord(i, g, g.sent.Add(e.longTTL))
	}
	longer := e.renew(e.store(0), g.Grant, 2*e.longTTL)
	e.assertRecord(1, longer, longer.sent.Add(2*e.longTTL))
	e.release(e.store(0), g.Grant)
	next := e.acquire(e.store(0), g.Name, "b", e.longTTL)
	e.assertRecord(1, next, next.sent.Add(e.longTTL))
}

// assertRecord checks that handle i returns the record of g, with a remaining time that reaches at least to until.
func (e *env) assertRecord(i int, g timedGrant, until time.Time) {
	e.Helper()
	r, err := e.get(e.inspector(i), g.Name)
	now := time.Now()
	switch {
	case err != nil:
		e.Fatalf("get %q: %v", g.Name, err)
	case r.Name != g.Name || r.Owner != g.Owner || r.Token != g.Token || r.TTL != g.TTL || !r.Held():
		e.Errorf("get %q: %+v, want owner %q, token %d, ttl %v", g.Name, r, g.Owner, g.Token, g.TTL)
	case len(r.Data) != 0 || r.DataToken != 0:
		e.Errorf("get %q: Data is %q with DataToken %d, want none", g.Name, r.Data, r.DataToken)
	case r.Remaining < 0 || r.Remaining > lease.Longer(g.TTL)+time.Millisecond:
		e.Errorf("get %q: Remaining is %v, which is out of range for a TTL of %v", g.Name, r.Remaining, g.TTL)
	case r.Remaining != 0 && now.Add(r.Remaining).Before(until): // 0 means unknown
		e.Errorf("get %q: Remaining is %v, which ends %v before the granted TTL (G3)", g.Name, r.Remaining, until.Sub(now)-r.Remaining)
	}
}

func getFree(e *env) {
	released := e.acquire(e.store(0), e.name("released"), "a", e.longTTL)
	e.release(e.store(0), released.Grant)
	expired := e.acquire(e.store(0), e.name("expired"), "a", e.shortTTL)
	e.waitForEnd(expired)
	for _, name := range []string{e.name("never held"), released.Name, expired.Name} {
		for i := range e.stores {
			if r, err := e.get(e.inspector(i), name); !errors.Is(err, lease.ErrNotFound) {
				e.Errorf("get %q: %+v, error %v, want lease.ErrNotFound", name, r, err)
			}
		}
	}
}

// list returns the names of the leases that start with prefix.
func (e *env) list(i lease.Inspector, prefix string) []string {
	e.Helper()
	var names []string
	err := e.call("list", func(ctx context.Context) error {
		records, err := i.List(ctx, prefix)
		names = nil
		for _, r := range records {
			names = append(names, r.Name)
		}
		return err
	})
	if err != nil {
		e.Fatalf("list %q: %v", prefix, err)
	}
	return names
}

// waitForList waits until handle i lists exactly the names in want. That may take a moment if the store serves
// lists from a local copy.
func (e *env) waitForList(i int, prefix string, want []string) {
	e.Helper()
	var got []string
	defer func() {
		if !slices.Equal(got, want) {
			e.Logf("list %q: %q, want %q", prefix, got, want)
		}
	}()
	e.poll("list of prefix "+prefix, func() bool {
		got = e.list(e.inspector(i), prefix)
		return slices.Equal(got, want)
	})
}

func listPrefix(e *env) {
	suffixes := []string{"a", "B", "b", "aa", "a/", "a b", "\u00e9", "e\u0301", "z", "\U0001f512", "\ufffd", "0", "10", "9"}
	var names []string
	for i, s := range suffixes {
		names = append(names, e.acquire(e.store(i), e.name("p"+s), "a", e.longTTL).Name)
	}
	other := e.acquire(e.store(0), e.name("P"), "a", e.longTTL)
	slices.Sort(names)
	for i := range e.stores {
		e.waitForList(i, e.name("p"), names)
		e.waitForList(i, e.name("pa"), slices.DeleteFunc(slices.Clone(names), func(s string) bool {
			return !strings.HasPrefix(s, e.name("pa"))
		}))
		e.waitForList(i, e.name("nothing"), nil)
		e.waitForList(i, names[0], names[:1]) // a name is a prefix of itself
	}
	every := e.list(e.inspector(0), "")
	if !slices.IsSorted(every) {
		e.Errorf("List with an empty prefix is not sorted bytewise by name")
	}
	for _, name := range append(names, other.Name) {
		if _, found := slices.BinarySearch(every, name); !found {
			e.Errorf("List with an empty prefix omits %q", name)
		}
	}
	g := e.acquire(e.store(0), names[0], "a", e.longTTL)
	e.release(e.store(0), g.Grant)
	e.waitForList(1, e.name("p"), names[1:])
}

func listLiteral(e *env) {
	for _, s := range []string{"%", "_", "*", "?", "[a]", "\\", "'", "a", "ax", "A"} {
		e.acquire(e.store(0), e.name(s+"1"), "a", e.longTTL)
	}
	for _, s := range []string{"%", "_", "*", "?", "[a]", "\\", "'", "ax", "A"} {
		e.waitForList(0, e.name(s), []string{e.name(s + "1")})
	}
	e.waitForList(0, e.name("a"), []string{e.name("a1"), e.name("ax1")})
	e.waitForList(0, e.name("[a"), []string{e.name("[a]1")})
}
