// Package clustertest tests implementations of [cluster.Registry]. Call [Run] from a test:
//
//	clustertest.Run(t, "/var/lib/orders", func(t testing.TB) []cluster.Registry {
//		r := newRegistry(t) // your implementation, with no record yet
//		return []cluster.Registry{r.Replica("a"), r.Replica("b")}
//	})
//
// The suite retries failed calls for 30 s, so a correct registry passes on a slow machine and despite
// occasional errors. It sees only running replicas. Write your own tests to show that
// [cluster.Registry.Gone] reports a volume as lost when it is, and never earlier.
//
// The package also provides [Memory], an in-memory registry with fault injection for simulated
// clusters. Package [cluster] defines the terms cluster record, replica and place.
package clustertest

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// waitTimeout is how long a test retries a call, or waits for it to return, before it fails.
const waitTimeout = 30 * time.Second

// Run runs the contract tests for a [cluster.Registry] as subtests of t.
//
// Each subtest calls open once. It must create a registry with no record, and return one view of it for
// each of two or more running replicas. Each replica must have its own volume. dir is the path of the
// data directory in every replica; Run passes it as [cluster.Replica.Dir] and does not access it.
func Run(t *testing.T, dir string, open func(t testing.TB) []cluster.Registry) {
	t.Helper()
	for _, c := range contractCases {
		t.Run(c.name, func(t *testing.T) { c.runIn(newCaseEnv(t, dir, open)) })
	}
}

// contractCase is one test of the contract.
type contractCase struct {
	name string
	run  func(e *caseEnv)
}

// runIn runs the case on its own goroutine, which caseEnv.Fatalf can end without ending the test's goroutine.
func (c contractCase) runIn(e *caseEnv) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.run(e)
	}()
	<-done
}

var contractCases = []contractCase{
	{"there is no record before the first swap", testNoInitialRecord},
	{"every replica sees a swap at once", testSwapIsVisibleAtOnce},
	{"a record is read as it was written", testRecordRoundTrip},
	{"a swap from a stale record changes nothing", testStaleSwap},
	{"exactly one of several concurrent first swaps succeeds", testConcurrentFirstSwaps},
	{"no swap is lost and ErrChanged means no effect", testNoSwapIsLost},
	{"a swap with an unknown outcome is safe to retry", testUnknownSwapIsRetried},
	{"calls end with their context", testCallsHonorContext},
	{"every replica has a unique and stable place", testPlacesAreUniqueAndStable},
	{"a running replica is neither gone nor leaving", testRunningReplicaIsNotGone},
	{"Find returns all replicas with the port of the caller", testFindReturnsAllReplicas},
}

// caseEnv holds the test and the registries of one case.
type caseEnv struct {
	testing.TB
	dir      string
	replicas []cluster.Registry
}

func newCaseEnv(t testing.TB, dir string, open func(t testing.TB) []cluster.Registry) *caseEnv {
	t.Helper()
	replicas := open(t)
	if len(replicas) < 2 {
		t.Fatalf("open returned %d replicas, want two or more", len(replicas))
	}
	return &caseEnv{TB: t, dir: dir, replicas: replicas}
}

// Fatalf fails the test and ends the calling goroutine. Unlike testing.T.Fatalf, any goroutine may call it.
func (e *caseEnv) Fatalf(format string, args ...any) {
	e.Helper()
	e.Errorf(format, args...)
	runtime.Goexit()
}

// replica returns the registry of replica i, modulo the number of replicas. Calls that are meant to conflict use
// different replicas.
func (e *caseEnv) replica(i int) cluster.Registry { return e.replicas[i%len(e.replicas)] }

// retry repeats a call until it succeeds, as a node does.
func retry[T any](e *caseEnv, operation string, do func(ctx context.Context) (T, error)) T {
	e.Helper()
	for end := time.Now().Add(waitTimeout); ; {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout/30)
		v, err := do(ctx)
		cancel()
		switch {
		case err == nil:
			return v
		case time.Now().After(end):
			e.Fatalf("%s: still failing after %v: %v", operation, waitTimeout, err)
		}
	}
}

func (e *caseEnv) load(r cluster.Registry) cluster.Record {
	e.Helper()
	return retry(e, "load the record", r.Load)
}

// swap retries a swap until its outcome is known, and reports whether it took effect. isOwn reports whether a record
// was written by this swap, or derived from the record that this swap wrote.
func (e *caseEnv) swap(r cluster.Registry, from, to cluster.Record, isOwn func(cluster.Record) bool) bool {
	e.Helper()
	unknown := false
	return retry(e, "swap the record", func(ctx context.Context) (bool, error) {
		err := r.Swap(ctx, from, to)
		switch {
		case errors.Is(err, cluster.ErrChanged) && unknown:
			return isOwn(e.load(r)), nil
		case errors.Is(err, cluster.ErrChanged):
			return false, nil
		}
		unknown = err != nil
		return true, err
	})
}

// mustSwap replaces from with to, and fails the test on ErrChanged. There must be no concurrent writer.
func (e *caseEnv) mustSwap(r cluster.Registry, from, to cluster.Record) {
	e.Helper()
	if !e.swap(r, from, to, to.Equal) {
		e.Fatalf("Swap from the latest record %+v returned ErrChanged, want success; Load returns %+v", from, e.load(r))
	}
}
