package bench

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftlease/raftlease/lease"
)

// groupOf returns the index of the Raft group that is responsible for the named lease.
func groupOf(name string, groups int) int {
	sum := sha256.Sum256([]byte(name))
	return int(binary.BigEndian.Uint64(sum[:]) % uint64(groups))
}

// BenchmarkGroups measures throughput when the lease names are spread over several clusters, which share only the
// processors and the disk. Each of 256 workers repeatedly acquires a lease, renews it three times and releases it.
func BenchmarkGroups(b *testing.B) {
	for _, groups := range []int{1, 2, 4, 8} {
		b.Run(fmt.Sprint("groups=", groups), func(b *testing.B) {
			var leaders []lease.Store
			for range groups {
				leaders = append(leaders, openCluster(b).storeFor("leader"))
			}
			const cycles = 20_000
			for b.Loop() {
				var begun atomic.Int64
				var all sync.WaitGroup
				for range 256 {
					all.Go(func() {
						for i := begun.Add(1); i <= cycles; i = begun.Add(1) {
							name := fmt.Sprint("job/", i)
							runLeaseCycle(b, leaders[groupOf(name, groups)], name)
						}
					})
				}
				all.Wait()
			}
			b.ReportMetric(float64(b.N*cycles*callsPerCycle)/b.Elapsed().Seconds(), "calls/s")
		})
	}
}

// This model places ten million holders with a TTL of 30 s in groups of three voters on several hosts. It prints
// the load of the busiest host, both normally and after the worst single host failure.
func Example_tenMillionHolders() {
	const (
		holders, sample = 10_000_000, 100_000
		renewEvery      = 10    // seconds
		renewalCost     = 20e-6 // seconds of a core, at the leader
		leaseSize       = 150   // bytes on each voter
		deadlineSize    = 300   // additional bytes on the leader
	)
	fmt.Println("hosts groups largest-group cores GB  then: paused cores")
	for _, c := range []struct{ hosts, groups int }{{3, 1}, {3, 12}, {6, 30}, {12, 132}} {
		names := make([]float64, c.groups)
		for i := range sample {
			names[groupOf(fmt.Sprint("job/", i), c.groups)] += holders / sample
		}
		// The first live voter of a group is its leader. When a host fails, its groups move to different hosts.
		load := func(down int) (led, bytes float64) {
			leads, keeps := make([]float64, c.hosts), make([]float64, c.hosts)
			for g, n := range names {
				other := func(i int) int { return (g + 1 + (g/c.hosts+i)%(c.hosts-1)) % c.hosts }
				up := slices.DeleteFunc([]int{g % c.hosts, other(0), other(1)}, func(h int) bool { return h == down })
				leads[up[0]] += n
				keeps[up[0]] += n * deadlineSize
				for _, h := range up {
					keeps[h] += n * leaseSize
				}
			}
			return slices.Max(leads), slices.Max(keeps)
		}
		led, bytes := load(-1)
		worst := 0.0
		for down := range c.hosts {
			then, _ := load(down)
			worst = max(worst, then)
		}
		fmt.Printf("%5d %6d %13.0f %5.1f %3.1f %10.0f %% %5.1f\n", c.hosts, c.groups, slices.Max(names),
			led/renewEvery*renewalCost, bytes/1e9, 100*led/holders, worst/renewEvery*renewalCost)
	}
	// Output:
	// hosts groups largest-group cores GB  then: paused cores
	//     3      1      10000000  20.0 4.5        100 %  20.0
	//     3     12        846900   6.7 2.5         34 %  10.0
	//     6     30        345600   3.4 1.3         17 %   4.1
	//    12    132         82600   1.7 0.6          8 %   1.9
}
