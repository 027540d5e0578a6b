package leasetest

import (
	"fmt"
	"strings"
	"sync"

	"github.com/raftlease/raftlease/lease"
)

var nameCases = []testCase{
	{"G8 names are compared byte by byte", 0, namesAreComparedBytewise},
	{"G8 owners are compared byte by byte", 0, ownersAreComparedBytewise},
	{"G1 many names are held at once", 0, manyLeasesAreHeldAtOnce},
}

// confusableStrings returns distinct strings that a faulty store or transport might alter or treat as equal. They cover
// case folding, Unicode normalization, SQL collations, escapes, wildcards, quoting and prefix matching.
func confusableStrings() []string {
	return []string{
		"job", "Job", "JOB", "jo", "job1", "job/1", "job/1/", "job\\1", "job 1", "job  1", "job\u00a01", "job-1", "job\u20101", "job\u00ad1",
		"caf\u00e9", "cafe\u0301", "CAF\u00c9", "cafe",
		"stra\u00dfe", "strasse", "STRASSE", "\u0130", "i\u0307", "i", "I", "\u0131",
		"\u212a", "k", "K", "\uff4b", "\u00c5", "\u212b", "A\u030a", "\ufb01", "fi",
		"\u03c3", "\u03c2", "\u03a3", "a\u200bb", "ab", "a\ufeffb", "a\u200db", "\u200d",
		"it's", "its", "it''s", `"quoted"`, "quoted", "'; DROP TABLE leases; --", "a;b", "a--b", "$1", "?", ":1", "@p1", "%", "_", "[a-z]", "%d", "%!s",
		"a+b", "a%20b", "a%2Bb", "a&b", "a=b", "a#b", "..", ".", "/", "//", "\\", "\\0", "\\x00", "null", "NULL", "0", "00", "0.0", "1e3", "true",
		"\U0001f512", "\U0001f512\ufe0f", "\U0001f468\u200d\U0001f469", "\u202eabc", "abc",
		"\u4e2d\u6587", "\U00020000", "\ufffd", "\U0010ffff",
	}
}

// padToMaxLen pads s to the maximum length of a name.
func padToMaxLen(s string) string { return s + strings.Repeat("n", lease.MaxNameLen-len(s)) }

func namesAreComparedBytewise(e *env) {
	names := []string{padToMaxLen(e.leaseName("n")), padToMaxLen(e.leaseName("N")), padToMaxLen(e.leaseName("n"))[:lease.MaxNameLen-1]}
	for _, s := range confusableStrings() {
		names = append(names, e.leaseName(s))
	}
	grants := make([]timedGrant, len(names))
	e.parallel(len(names), func(i int) {
		g, err := e.tryAcquire(e.store(i), names[i], fmt.Sprint("owner ", i), e.longTTL)
		if err != nil {
			e.Errorf("acquire %q: %v", names[i], err)
		}
		grants[i] = g
	})
	if e.Failed() {
		return
	}
	e.parallel(len(names), func(i int) { e.assertHeldIfGranted(i, grants[i]) })
	// Releasing half of the leases must not free the others.
	e.parallel(len(names), func(i int) {
		if i%2 == 0 {
			e.release(e.store(i), grants[i].Grant)
		}
	})
	e.parallel(len(names), func(i int) {
		if i%2 == 1 {
			e.assertHeldIfGranted(i, grants[i])
		}
	})
}

func ownersAreComparedBytewise(e *env) {
	owners := append(confusableStrings(), strings.Repeat("o", lease.MaxNameLen), strings.Repeat("O", lease.MaxNameLen))
	e.parallel(len(owners), func(i int) {
		name := e.leaseName(fmt.Sprint("of ", i))
		g, err := e.tryAcquire(e.store(i), name, owners[i], e.longTTL)
		if err != nil {
			e.Errorf("acquire for %q: %v", owners[i], err)
			return
		}
		other := owners[(i+1)%len(owners)]
		if _, err := e.tryAcquire(e.store(i), name, other, e.longTTL); err == nil {
			e.Errorf("a lease held by %q was granted to %q; owners must be compared byte by byte (G1)", owners[i], other)
		}
		e.assertNotRenewable(e.store(i), lease.Grant{Name: name, Owner: other, Token: g.Token}, &g)
		e.assertHeldIfGranted(i, g)
	})
}

func manyLeasesAreHeldAtOnce(e *env) {
	const n = 200
	grants := make([]timedGrant, n)
	e.parallel(n, func(i int) {
		g, err := e.tryAcquire(e.store(i), e.leaseName(fmt.Sprint("many ", i)), fmt.Sprint("owner ", i), e.longTTL)
		if err != nil {
			e.Errorf("acquire name %d: %v", i, err)
		}
		grants[i] = g
	})
	if e.Failed() {
		return
	}
	e.parallel(n, func(i int) {
		if _, err := e.tryRenew(e.store(i+1), grants[i].Grant, e.longTTL); err != nil {
			e.Errorf("renew name %d: %v", i, err)
		}
	})
	e.parallel(n, func(i int) { e.assertHeldIfGranted(i+1, grants[i]) })
}

// parallel calls f(0) to f(n-1) concurrently and waits for them. f may call the Fatal methods, which end only its
// goroutine.
func (e *env) parallel(n int, f func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { f(i) })
	}
	all.Wait()
}

func (e *env) assertHeldIfGranted(i int, g timedGrant) {
	e.Helper()
	if g.Token != 0 {
		e.assertHeld(e.store(i), g)
	}
}
