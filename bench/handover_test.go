package bench

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/nodetest"
)

// A lease goes to the first of 50 who wait for it, on all nodes, beside what the
// same two calls cost when nobody waits. Commits counts log entries.
func BenchmarkNode_HandOver(b *testing.B) {
	c := nodetest.OpenCluster(b, "a", "b", "c")
	nodes := []*raftlease.Node{c.Nodes["a"], c.Nodes["b"], c.Nodes["c"]}
	lead := c.Leader()
	b.Run("released and acquired by one", func(b *testing.B) {
		commits := lead.Status().CommitIndex
		for b.Loop() {
			if err := lead.Release(nodetest.Context(b), nodetest.Acquire(b, lead, "job", "a")); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(lead.Status().CommitIndex-commits)/float64(b.N), "commits/op")
	})
	b.Run("to the first of 50", func(b *testing.B) {
		ctx, cancel := context.WithCancel(nodetest.Context(b))
		defer cancel()
		granted := make(chan lease.Grant)
		var waiters sync.WaitGroup
		for i := range 50 + 1 { // the first one holds it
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
		commits := lead.Status().CommitIndex
		for b.Loop() {
			if err := lead.Release(nodetest.Context(b), g); err != nil {
				b.Fatal(err)
			}
			g = <-granted
		}
		b.ReportMetric(float64(lead.Status().CommitIndex-commits)/float64(b.N), "commits/op")
		b.StopTimer()
		cancel()
		go func() { waiters.Wait(); close(granted) }()
		for held := true; held; g, held = <-granted { // others may have won before they knew that it is over
			if err := lead.Release(nodetest.Context(b), g); err != nil {
				b.Fatal(err)
			}
		}
	})
}
