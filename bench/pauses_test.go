package bench

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/host"
	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/transport/memnet"
)

// The leader falls silent, on a network in memory: the time until a renewal works again. Each round
// has a new cluster. In "again", the partition is the second, within a second after the first healed.
func BenchmarkFailover(b *testing.B) {
	for _, c := range []struct {
		name   string
		timing raftlease.Timing
		before int // partitions
	}{{"default", raftlease.TimingDefault, 0}, {"fast", raftlease.TimingFast, 0}, {"again", raftlease.TimingDefault, 1}} {
		b.Run(c.name, func(b *testing.B) {
			var took latencies
			for b.Loop() {
				network := memnet.New()
				nodes := openAt(b, func(cfg raftlease.Config) (*raftlease.Node, error) {
					on := host.Machine(cfg.Dir)
					on.Network, cfg.Timing = network.Host(cfg.ID), c.timing
					return raftlease.OpenOn(cfg, on)
				}, "n0:7400", "n1:7400", "n2:7400")
				for range c.before {
					nodes.failOver(network)
				}
				took = append(took, nodes.failOver(network))
				for _, n := range nodes.nodes {
					nodes.must(n.Close())
				}
			}
			took.report(b)
		})
	}
}

// failOver partitions the leader from the followers until a renewal works, and returns how long that took.
func (c *cluster) failOver(network *memnet.Network) time.Duration {
	g := acquire(c, c.nodes[0], "job")
	<-time.After(rand.N(time.Second)) // anywhere between two checks of the followers
	leader, followers := c.roles()
	set := func(l memnet.Link) {
		for _, n := range followers {
			network.SetLink(leader.ID(), n.ID(), l)
			network.SetLink(n.ID(), leader.ID(), l)
		}
	}
	defer set(memnet.Link{})
	began := time.Now()
	set(memnet.Link{Cut: true})
	renew(c, followers[0], g)
	return time.Since(began)
}

// Leadership is handed over: the longest renewal meanwhile, which waits for the election and the take-over.
func BenchmarkTransfer(b *testing.B) {
	for _, leases := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprint("leases=", leases), func(b *testing.B) {
			c := open(b)
			c.fill(leases)
			g := acquire(b, c.nodes[0], "job")
			var took latencies
			for b.Loop() {
				<-time.After(time.Second + time.Duration(leases)*time.Microsecond) // the last one is over
				leader, followers := c.roles()
				moved := make(chan error, 1)
				go func() {
					_, err := leader.Transfer(b.Context(), followers[0].ID())
					moved <- err
				}()
				var renewals latencies
				for over := false; !over; {
					over = len(moved) > 0
					began := time.Now()
					renew(b, followers[0], g)
					renewals.since(began)
				}
				c.must(<-moved)
				took = append(took, slices.Max(renewals))
			}
			took.report(b)
		})
	}
}

// A node with 1,000,000 leases starts again: the time until Open has returned and until the node is
// ready, which includes an election, and the largest heap meanwhile by the heap that stays.
func BenchmarkReopen(b *testing.B) {
	c := openAt(b, raftlease.Open, loopback.Addr(b))
	c.fill(1_000_000)
	var took latencies
	for b.Loop() {
		b.StopTimer()
		c.must(c.nodes[0].Close())
		c.nodes[0] = nil
		runtime.GC()
		peak := watchHeap()
		b.StartTimer()
		began := time.Now()
		n, err := raftlease.Open(c.configs[0])
		c.must(err)
		took.since(began)
		c.nodes[0] = n
		c.ready()
		b.StopTimer()
		most := peak()
		runtime.GC()
		b.ReportMetric(most/heap(), "peak/live")
		b.ReportMetric(heap()/1e6, "live-MB")
		b.StartTimer()
	}
	took.report(b)
}

// fill acquires so many leases, a multiple of 1,000.
func (c *cluster) fill(leases int) {
	const workers, together = 20, 50
	leader, _ := c.roles()
	var all sync.WaitGroup
	for w := range workers {
		all.Go(func() {
			for i := range leases / workers / together {
				names := make([]string, together)
				for j := range names {
					names[j] = fmt.Sprintf("fill/%d/%d/%d", w, i, j)
				}
				if _, err := leader.AcquireAll(c.Context(), names, "owner", time.Hour); err != nil {
					c.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
}

// heap returns the bytes of all objects, also of dead ones that are not collected yet.
func heap() float64 {
	s := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(s)
	return float64(s[0].Value.Uint64())
}

// watchHeap looks at the heap until peak is called, which returns the largest.
func watchHeap() (peak func() float64) {
	result := make(chan float64)
	go func() {
		for most := heap(); ; most = max(most, heap()) {
			select {
			case result <- most:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	}()
	return func() float64 { return <-result }
}
