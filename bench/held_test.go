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

const heldTTL = 10 * time.Second

// 10,000 jobs hold their leases: the processor time of the holders and all three nodes.
func BenchmarkHeld(b *testing.B) {
	onEveryPath(b, func(b *testing.B, s lease.FullStore) { hold(b, s) })
}

// The jobs of BenchmarkHeld on a custom store, for which each renewal needs a goroutine.
func BenchmarkHolders(b *testing.B) { hold(b, atOnce{}) }

// atOnce is a store that renews at no cost.
type atOnce struct{ lease.Store }

func (atOnce) Renew(_ context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	return lease.NewAnchor().Grant(g.Name, g.Owner, g.Token, ttl, 0), nil
}

func (s atOnce) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	return s.Renew(ctx, lease.Grant{Name: name, Owner: owner, Token: 1}, ttl)
}

func (atOnce) Release(context.Context, lease.Grant) error { return nil }

func (atOnce) Guarantee() lease.Guarantee { return lease.Eventual }

func hold(b *testing.B, s lease.Store) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	ctx, cancel := context.WithCancel(b.Context())
	defer cancel()
	for i := range 10_000 {
		if i%10 == 0 {
			<-time.After(heldTTL / 3 / 1000) // so that their renewals are due evenly
		}
		jobs.Go(func() {
			err := lease.Run(ctx, s, lease.Job{Name: fmt.Sprint("job/", i), TTL: heldTTL}, func(ctx context.Context, _ lease.Grant) error {
				<-ctx.Done()
				return nil
			})
			if err != nil && !b.Failed() {
				b.Error(err)
			}
		})
	}
	<-time.After(heldTTL / 3)
	reportProcessor(b)
}

func BenchmarkIdle(b *testing.B) {
	open(b)
	reportProcessor(b)
}

// reportProcessor tells what this process uses while the benchmark only waits.
func reportProcessor(b *testing.B) {
	used := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			b.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	before := used()
	for b.Loop() {
		<-time.After(heldTTL)
	}
	b.ReportMetric(100*float64(used()-before)/float64(b.Elapsed()), "%core")
}
