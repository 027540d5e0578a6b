//go:build unix

package bench

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

const heldLeaseTTL = 10 * time.Second

// BenchmarkHeld measures the CPU time of 10,000 jobs that hold leases, together with that of all three nodes.
func BenchmarkHeld(b *testing.B) {
	onEveryPath(b, func(b *testing.B, s lease.FullStore) { holdLeases(b, s) })
}

// BenchmarkHolders runs the jobs of BenchmarkHeld on a store that does no work, which leaves only the holders' own
// cost. On such a custom store, each renewal needs a goroutine.
func BenchmarkHolders(b *testing.B) { holdLeases(b, instantStore{}) }

// instantStore is a store that grants and renews at no cost.
type instantStore struct{ lease.Store }

func (instantStore) Renew(_ context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	return lease.NewAnchor().Grant(g.Name, g.Owner, g.Token, ttl, 0), nil
}

func (s instantStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	return s.Renew(ctx, lease.Grant{Name: name, Owner: owner, Token: 1}, ttl)
}

func (instantStore) Release(context.Context, lease.Grant) error { return nil }

func (instantStore) Guarantee() lease.Guarantee { return lease.Eventual }

func holdLeases(b *testing.B, s lease.Store) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	for i := range 10_000 {
		if i%10 == 0 {
			<-time.After(heldLeaseTTL / 3 / 1000) // spreads their renewals evenly
		}
		jobs.Go(func() {
			err := lease.Run(ctx, s, lease.Job{Name: fmt.Sprint("job/", i), TTL: heldLeaseTTL}, func(ctx context.Context, _ lease.Grant) error {
				<-ctx.Done()
				return nil
			})
			if err != nil && !b.Failed() {
				b.Error(err)
			}
		})
	}
	<-time.After(heldLeaseTTL / 3)
	reportCPU(b)
}

func BenchmarkIdle(b *testing.B) {
	openCluster(b)
	reportCPU(b)
}

// reportCPU reports the CPU usage of this process while the benchmark only waits.
func reportCPU(b *testing.B) {
	used := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	before := used()
	for b.Loop() {
		<-time.After(heldLeaseTTL)
	}
	b.ReportMetric(100*float64(used()-before)/float64(b.Elapsed()), "%core")
}
