package bench

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

func acquire(tb testing.TB, s lease.Store, name string) lease.Grant {
	g, err := s.Acquire(tb.Context(), name, "owner", time.Hour)
	if err != nil {
		tb.Error(err)
	}
	return g
}

func renew(tb testing.TB, s lease.Store, g lease.Grant) {
	if _, err := s.Renew(tb.Context(), g, g.TTL); err != nil {
		tb.Error(err)
	}
}

func release(tb testing.TB, s lease.Store, g lease.Grant) {
	if err := s.Release(tb.Context(), g); err != nil {
		tb.Error(err)
	}
}

// runWithWorkerCounts runs sub-benchmarks with 1, 16 and 256 workers on each call path. The workers share the b.N calls
// of f, and each has its own grant.
func runWithWorkerCounts(b *testing.B, f func(testing.TB, lease.Store, lease.Grant)) {
	onEveryPath(b, func(b *testing.B, s lease.FullStore) {
		var grants []lease.Grant
		for _, workers := range []int{1, 16, 256} {
			for len(grants) < workers {
				grants = append(grants, acquire(b, s, fmt.Sprint("job/", len(grants))))
			}
			b.Run(fmt.Sprint("workers=", workers), func(b *testing.B) {
				b.ReportAllocs()
				var begun atomic.Int64
				var all sync.WaitGroup
				for _, g := range grants {
					all.Go(func() {
						for begun.Add(1) <= int64(b.N) {
							f(b, s, g)
						}
					})
				}
				all.Wait()
			})
		}
	})
}

func BenchmarkRenew(b *testing.B) { runWithWorkerCounts(b, renew) }

func BenchmarkAcquireAndRelease(b *testing.B) { runWithWorkerCounts(b, acquireAndRelease) }

func acquireAndRelease(tb testing.TB, s lease.Store, held lease.Grant) {
	release(tb, s, acquire(tb, s, held.Name+"/brief"))
}

// BenchmarkHandOver measures the time from calling Release until the first of 50 waiters has the lease.
func BenchmarkHandOver(b *testing.B) {
	onEveryPath(b, func(b *testing.B, s lease.FullStore) {
		var waiters sync.WaitGroup
		defer waiters.Wait()
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		g, granted := acquire(b, s, "job"), make(chan lease.Grant, 1)
		for i := range 50 {
			waiters.Go(func() {
				for round := 0; ; round++ {
					g, err := s.AcquireWait(ctx, "job", fmt.Sprint(i, " in round ", round), time.Hour)
					if err != nil {
						return
					}
					granted <- g
				}
			})
		}
		var took latencies
		for b.Loop() {
			began := time.Now()
			release(b, s, g)
			g = <-granted
			took.addSince(began)
		}
		took.report(b)
	})
}

// BenchmarkCycle runs the workload of bench/compare, for profiling.
func BenchmarkCycle(b *testing.B) {
	runWithWorkerCounts(b, func(tb testing.TB, s lease.Store, held lease.Grant) { runLeaseCycle(tb, s, held.Name+"/brief") })
}

const callsPerCycle = 5

func runLeaseCycle(tb testing.TB, s lease.Store, name string) {
	g := acquire(tb, s, name)
	for range callsPerCycle - 2 {
		renew(tb, s, g)
	}
	release(tb, s, g)
}
