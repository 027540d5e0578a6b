// Package clustertest tests implementations of [cluster.Registry]. Call [Run] from a test:
//
//	func TestContract(t *testing.T) {
//		clustertest.Run(t, "/var/lib/orders", func(t testing.TB) []cluster.Registry {
//			r := newRegistry(t) // your implementation, with no record yet
//			return []cluster.Registry{r.Replica("a"), r.Replica("b")}
//		})
//	}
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

// patience bounds the wait for anything that must happen.
const patience = 30 * time.Second

// Run runs the contract tests for a [cluster.Registry] as subtests of t.
//
// Each subtest calls open once. It must create a registry with no record, and return one view of it for
// each of two or more running replicas. Each replica must have its own volume. dir is the path of the
// data directory in every replica; Run passes it as [cluster.Replica.Dir] and does not access it.
func Run(t *testing.T, dir string, open func(t testing.TB) []cluster.Registry) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) { c.on(newEnv(t, dir, open)) })
	}
}

// one is a case of the contract.
type one struct {
	name string
	run  func(e *env)
}

// on runs the case on a goroutine of its own, so that Fatalf ends any goroutine.
func (c one) on(e *env) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.run(e)
	}()
	<-done
}

var cases = []one{
	{"there is no record before the first swap", noRecordAtFirst},
	{"every replica sees a swap at once", swapIsSeenAtOnce},
	{"a record is read as it was written", recordIsReadAsWritten},
	{"a swap from a stale record changes nothing", staleSwapChangesNothing},
	{"exactly one of several concurrent first swaps succeeds", oneFormsTheCluster},
	{"no swap is lost and ErrChanged means no effect", noSwapIsLost},
	{"a swap with an unknown outcome is safe to retry", unknownSwapIsRepeated},
	{"calls end with their context", callsEndWithTheirContext},
	{"every replica has a unique and stable place", placesAreKept},
	{"a running replica is neither gone nor leaving", runningReplicaStays},
	{"Find returns all replicas with the port of the caller", replicasAreFound},
}

// env is what one case works with.
type env struct {
	testing.TB
	dir      string
	replicas []cluster.Registry
}

func newEnv(t testing.TB, dir string, open func(t testing.TB) []cluster.Registry) *env {
	t.Helper()
	replicas := open(t)
	if len(replicas) < 2 {
		t.Fatalf("open returned %d replicas, want two or more", len(replicas))
	}
	return &env{TB: t, dir: dir, replicas: replicas}
}

// Fatalf ends the goroutine that calls it. The one of a *testing.T is for the test's alone.
func (e *env) Fatalf(format string, args ...any) {
	e.Helper()
	e.Errorf(format, args...)
	runtime.Goexit()
}

// replica returns one of the replicas; calls that shall meet each other come from
// different ones.
func (e *env) replica(i int) cluster.Registry { return e.replicas[i%len(e.replicas)] }

// call repeats a call until it is answered, as a node does.
func call[T any](e *env, what string, do func(ctx context.Context) (T, error)) T {
	e.Helper()
	for end := time.Now().Add(patience); ; {
		ctx, cancel := context.WithTimeout(context.Background(), patience/30)
		v, err := do(ctx)
		cancel()
		switch {
		case err == nil:
			return v
		case time.Now().After(end):
			e.Fatalf("%s: still failing after %v: %v", what, patience, err)
		}
	}
}

func (e *env) load(r cluster.Registry) cluster.Record {
	e.Helper()
	return call(e, "load the record", r.Load)
}

// swap repeats a swap until its outcome is known, and reports whether it was done.
// mine recognises a record that this swap wrote, or that was made from it since.
func (e *env) swap(r cluster.Registry, from, to cluster.Record, mine func(cluster.Record) bool) bool {
	e.Helper()
	unknown := false
	return call(e, "swap the record", func(ctx context.Context) (bool, error) {
		err := r.Swap(ctx, from, to)
		switch {
		case errors.Is(err, cluster.ErrChanged) && unknown:
			return mine(e.load(r)), nil
		case errors.Is(err, cluster.ErrChanged):
			return false, nil
		}
		unknown = err != nil
		return true, err
	})
}

// write swaps from by to, which nobody else does.
func (e *env) write(r cluster.Registry, from, to cluster.Record) {
	e.Helper()
	if !e.swap(r, from, to, to.Equal) {
		e.Fatalf("Swap from the latest record %+v returned ErrChanged, want success; Load returns %+v", from, e.load(r))
	}
}
