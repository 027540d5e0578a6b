package bench

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// BenchmarkNode_HandOver passes a lease to the first of 50 waiters, which are spread over all nodes. For
// comparison it measures the same two calls without waiters. The metric commits/op counts log entries.
func BenchmarkNode_HandOver(b *testing.B) {
	c := nodetest.OpenCluster(b, "a", "b", "c")
	nodes := []*raftlease.Node{c.Nodes["a"], c.Nodes["b"], c.Nodes["c"]}
	leader := c.Leader()
	b.Run("released and acquired by one", func(b *testing.B) {
		commits := leader.Status().CommitIndex
		for b.Loop() {
			if err := leader.Release(nodetest.Context(b), nodetest.Acquire(b, leader, "job", "a")); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(leader.Status().CommitIndex-commits)/float64(b.N), "commits/op")
	})
	b.Run("to the first of 50", func(b *testing.B) {
		ctx, cancel := context.WithCancel(nodetest.Context(b))
		defer cancel()
		granted := make(chan lease.Grant)
		var waiters sync.WaitGroup
		for i := range 50 + 1 { // the first one becomes the holder
			waiters.Go(func() {
				for round := 0; ; round++ {
					g, err := nodes[i%3].AcquireWait(ctx, "job", fmt.Sprint(i, " in round ", round), time.Minute)
					if err != nil {
						return
					}
					granted <- g
				}
			})
		}
		g := <-granted
		commits := leader.Status().CommitIndex
		for b.Loop() {
			if err := leader.Release(nodetest.Context(b), g); err != nil {
				b.Fatal(err)
			}
			g = <-granted
		}
		b.ReportMetric(float64(leader.Status().CommitIndex-commits)/float64(b.N), "commits/op")
		b.StopTimer()
		cancel()
		go func() {
			waiters.Wait()
			close(granted)
		}()
		// Waiters may be granted the lease before they notice the cancellation.
		for held := true; held; g, held = <-granted {
			if err := leader.Release(nodetest.Context(b), g); err != nil {
				b.Fatal(err)
			}
		}
	})
}
