package compare

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
)

// BenchmarkStore measures latency and throughput, with one owner and with many concurrent owners. Unlike in the
// scenarios, PostgreSQL syncs its writes to disk, as the nodes do.
func BenchmarkStore(b *testing.B) {
	b.Run("SQL", func(b *testing.B) {
		server, err := servers.Postgres()
		must(b, err)
		b.Cleanup(func() { checkClose(b, server.Close) })
		s := newPostgresTestbed(b, server)
		benchmarkStore(b, childSpec{DSN: s.routeWorker("bench", server)})
	})
	b.Run("Raft", func(b *testing.B) {
		_, addrs := startCluster(b, "")
		benchmarkStore(b, childSpec{Addrs: addrs})
	})
}

// benchmarkStore measures the store that a worker with spec p would use.
func benchmarkStore(b *testing.B, p childSpec) {
	c := &child{childSpec: p, network: newFaultyNetwork(), clock: &wallClock{}}
	store, _, done, err := c.openStores()
	must(b, err)
	defer done()
	for _, owners := range []int{1, 64} {
		b.Run(fmt.Sprintf("renew/%d", owners), func(b *testing.B) {
			benchmarkOwners(b, owners, func(owner string) func() error {
				g, err := store.Acquire(testContext(b), owner, owner, time.Hour)
				must(b, err)
				return func() error {
					_, err := store.Renew(b.Context(), g, time.Hour)
					return err
				}
			})
		})
		b.Run(fmt.Sprintf("acquire and release/%d", owners), func(b *testing.B) {
			benchmarkOwners(b, owners, func(owner string) func() error {
				return func() error {
					g, err := store.Acquire(b.Context(), owner, owner, time.Hour)
					if err != nil {
						return err
					}
					return store.Release(b.Context(), lease.Grant{Name: g.Name, Owner: g.Owner, Token: g.Token})
				}
			})
		})
	}
}

// benchmarkOwners calls prepare once per owner, and runs the returned functions concurrently. It reports throughput and
// latency.
func benchmarkOwners(b *testing.B, owners int, prepare func(owner string) func() error) {
	b.Helper()
	calls := make([]func() error, owners)
	for i := range calls {
		calls[i] = prepare(fmt.Sprintf("owner %d of %d", i, owners))
	}
	var left atomic.Int64
	left.Store(int64(b.N))
	var mu sync.Mutex
	var took []time.Duration
	var all sync.WaitGroup
	b.ResetTimer()
	began := time.Now()
	for _, call := range calls {
		all.Go(func() {
			var mine []time.Duration
			for left.Add(-1) >= 0 {
				start := time.Now()
				if err := call(); err != nil {
					b.Error(err)
					return
				}
				mine = append(mine, time.Since(start))
			}
			mu.Lock()
			defer mu.Unlock()
			took = append(took, mine...)
		})
	}
	all.Wait()
	b.ReportMetric(float64(len(took))/time.Since(began).Seconds(), "calls/s")
	slices.Sort(took)
	if len(took) > 0 {
		b.ReportMetric(float64(took[len(took)/2].Microseconds())/1000, "p50-ms")
		b.ReportMetric(float64(took[len(took)*99/100].Microseconds())/1000, "p99-ms")
	}
}
