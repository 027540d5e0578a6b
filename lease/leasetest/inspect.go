package leasetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var inspectCases = []testCase{
	{"get returns the live grant", needInspector, getReturnsLiveGrant},
	{"get of a free name is not found", needInspector, getFreeLeaseIsNotFound},
	{"list returns the live grant", needInspector, listReturnsLiveGrant},
	{"list returns a prefix in byte order", needInspector, listReturnsPrefixInOrder},
	{"list compares the prefix byte by byte", needInspector, listTreatsPrefixLiterally},
	{"list returns more than a page of 100", needInspector, listReturnsAllPages},
}

func (e *env) inspector(i int) lease.Inspector { return e.store(i).(lease.Inspector) }

func getReturnsLiveGrant(e *env) {
	g := e.acquire(e.store(0), e.leaseName("live"), "a", e.longTTL)
	for i := range len(e.stores) + 1 {
		e.assertRecord(i, g, g.sentAt.Add(e.longTTL))
	}
	longer := e.renew(e.store(0), g.Grant, 2*e.longTTL)
	e.assertRecord(1, longer, longer.sentAt.Add(2*e.longTTL))
	e.release(e.store(0), g.Grant)
	next := e.acquire(e.store(0), g.Name, "b", e.longTTL)
	e.assertRecord(1, next, next.sentAt.Add(e.longTTL))
}

// assertRecord checks that Get on store handle i returns the record of g, and that the record does not expire before
// the time until.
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

func getFreeLeaseIsNotFound(e *env) {
	released := e.acquire(e.store(0), e.leaseName("released"), "a", e.longTTL)
	e.release(e.store(0), released.Grant)
	expired := e.acquire(e.store(0), e.leaseName("expired"), "a", e.shortTTL)
	e.waitForGrantExpiry(expired)
	for _, name := range []string{e.leaseName("never held"), released.Name, expired.Name} {
		for i := range e.stores {
			if r, err := e.get(e.inspector(i), name); !errors.Is(err, lease.ErrNotFound) {
				e.Errorf("get %q: %+v, error %v, want lease.ErrNotFound", name, r, err)
			}
		}
	}
}

// listRecords returns the records of the leases that start with prefix.
func (e *env) listRecords(i lease.Inspector, prefix string) []lease.Record {
	e.Helper()
	var records []lease.Record
	err := e.callWithRetry("list", func(ctx context.Context) (err error) {
		records, err = i.List(ctx, prefix)
		return err
	})
	if err != nil {
		e.Fatalf("list %q: %v", prefix, err)
	}
	return records
}

// list returns the names of the leases that start with prefix.
func (e *env) list(i lease.Inspector, prefix string) []string {
	e.Helper()
	var names []string
	for _, r := range e.listRecords(i, prefix) {
		names = append(names, r.Name)
	}
	return names
}

// recordOf returns the record of the live grant g, without data.
func recordOf(g timedGrant) lease.Record {
	return lease.Record{Name: g.Name, Owner: g.Owner, Token: g.Token, TTL: g.TTL}
}

// describeDifference returns the first difference between two lists of records, or "" if there is none. It ignores
// Remaining and Index, which a store need not know, and the TTL of a free lease.
func describeDifference(got, want []lease.Record) string {
	if len(got) != len(want) {
		return fmt.Sprintf("%d records, want %d, one for each name", len(got), len(want))
	}
	for i, w := range want {
		switch r := got[i]; {
		case r.Name != w.Name:
			return fmt.Sprintf("Name %q, want %q", r.Name, w.Name)
		case r.Owner != w.Owner || r.Token != w.Token:
			return fmt.Sprintf("%q with Owner %q and Token %d, want %q and %d", r.Name, r.Owner, r.Token, w.Owner, w.Token)
		case w.Held() && r.TTL != w.TTL:
			return fmt.Sprintf("%q with TTL %v, want %v", r.Name, r.TTL, w.TTL)
		case !bytes.Equal(r.Data, w.Data) || r.DataToken != w.DataToken:
			return fmt.Sprintf("%q with Data %s and DataToken %d, want %s and %d",
				r.Name, quoteShort(string(r.Data)), r.DataToken, quoteShort(string(w.Data)), w.DataToken)
		}
	}
	return ""
}

// waitForRecords waits until List on store handle i returns want for the prefix of the case, and returns that list. As in
// waitForList, a list may lag.
func (e *env) waitForRecords(i int, want ...lease.Record) (got []lease.Record) {
	e.Helper()
	began := time.Now()
	e.pollFor(3*e.suite.Patience, "list", func() bool {
		overdue := time.Since(began) >= e.suite.Patience
		got = e.listRecords(e.inspector(i), e.prefix)
		difference := describeDifference(got, want)
		if difference != "" && overdue {
			e.Fatalf("List returns %s; it must return the same records as Get", difference)
		}
		return difference == ""
	})
	return got
}

func listReturnsLiveGrant(e *env) {
	g := e.acquire(e.store(0), e.leaseName("live"), "a", 3*e.longTTL)
	e.waitForRecords(1, recordOf(g))
	e.release(e.store(0), g.Grant)
	e.waitForRecords(0, recordOf(e.acquire(e.store(1), g.Name, "b", 3*e.longTTL)))
}

// waitForList waits until List on store handle i returns exactly the names in want. That may take a moment if the store
// serves lists from a local copy.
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

func listReturnsPrefixInOrder(e *env) {
	suffixes := []string{"a", "B", "b", "aa", "a/", "a b", "\u00e9", "e\u0301", "z", "\U0001f512", "\ufffd", "0", "10", "9"}
	var names []string
	for i, s := range suffixes {
		names = append(names, e.acquire(e.store(i), e.leaseName("p"+s), "a", e.longTTL).Name)
	}
	other := e.acquire(e.store(0), e.leaseName("P"), "a", e.longTTL)
	slices.Sort(names)
	for i := range e.stores {
		e.waitForList(i, e.leaseName("p"), names)
		e.waitForList(i, e.leaseName("pa"), slices.DeleteFunc(slices.Clone(names), func(s string) bool {
			return !strings.HasPrefix(s, e.leaseName("pa"))
		}))
		e.waitForList(i, e.leaseName("nothing"), nil)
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
	e.waitForList(1, e.leaseName("p"), names[1:])
}

func listTreatsPrefixLiterally(e *env) {
	for _, s := range []string{"%", "_", "*", "?", "[a]", "\\", "'", "a", "ax", "A"} {
		e.acquire(e.store(0), e.leaseName(s+"1"), "a", e.longTTL)
	}
	for _, s := range []string{"%", "_", "*", "?", "[a]", "\\", "'", "ax", "A"} {
		e.waitForList(0, e.leaseName(s), []string{e.leaseName(s + "1")})
	}
	e.waitForList(0, e.leaseName("a"), []string{e.leaseName("a1"), e.leaseName("ax1")})
	e.waitForList(0, e.leaseName("[a"), []string{e.leaseName("[a]1")})
}

func listReturnsAllPages(e *env) {
	const callers, each = 8, 16
	grants := make([]timedGrant, callers*each)
	e.parallel(callers, func(caller int) {
		for i := caller; i < len(grants); i += callers {
			grants[i] = e.acquire(e.store(caller), e.leaseName(fmt.Sprint(i)), "a", 3*e.longTTL)
		}
	})
	// A slow store may have let the first grants expire, so only the others must be listed. The verdict comes from a
	// list that was requested after Patience, because a local copy may lag.
	began := time.Now()
	e.pollFor(3*e.suite.Patience, "list", func() bool {
		overdue := time.Since(began) >= e.suite.Patience
		names := e.list(e.inspector(0), e.prefix)
		missing := slices.IndexFunc(grants, func(g timedGrant) bool {
			return time.Since(g.sentAt) < g.TTL && !slices.Contains(names, g.Name)
		})
		if missing >= 0 && overdue {
			e.Fatalf("List returns %d of %d leases, and omits %q; it must read all pages", len(names), len(grants), grants[missing].Name)
		}
		return missing < 0
	})
}
