package bench

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/lease"
)

// cluster is three nodes, which are closed when the test ends.
type cluster struct {
	testing.TB
	configs []raftlease.Config
	nodes   []*raftlease.Node
}

func openCluster(tb testing.TB) *cluster {
	return openClusterAt(tb, raftlease.Open, loopback.Addr(tb), loopback.Addr(tb), loopback.Addr(tb))
}

func openClusterAt(tb testing.TB, open func(raftlease.Config) (*raftlease.Node, error), addrs ...string) *cluster {
	tb.Helper()
	c := &cluster{TB: tb}
	for i, addr := range addrs {
		cfg := raftlease.Config{
			ID: fmt.Sprint("n", i), Dir: tb.TempDir(), Listen: addr, Cluster: raftlease.Founders(addrs...),
			Quota: raftlease.Quota{Names: 2_000_000}, Logger: slog.New(slog.DiscardHandler),
		}
		n, err := open(cfg)
		c.must(err)
		c.configs, c.nodes = append(c.configs, cfg), append(c.nodes, n)
		tb.Cleanup(func() {
			c.nodes[i].Close()
			c.nodes[i] = nil // tb keeps this function, so the node would count in the heap of the next run
		})
	}
	c.awaitReady()
	return c
}

func (c *cluster) must(err error) {
	if err != nil {
		c.Helper()
		c.Fatal(err)
	}
}

func (c *cluster) awaitReady() {
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	defer cancel()
	for _, n := range c.nodes {
		c.must(n.Ready(ctx))
	}
}

// leaderAndFollowers returns the leader and the followers.
func (c *cluster) leaderAndFollowers() (leader *raftlease.Node, followers []*raftlease.Node) {
	for {
		c.awaitReady()
		if i := slices.IndexFunc(c.nodes, func(n *raftlease.Node) bool { return n.Status().State == "leader" }); i >= 0 {
			return c.nodes[i], slices.Delete(slices.Clone(c.nodes), i, i+1)
		}
	}
}

// callPaths are the places from which a benchmark makes its calls: the leader, a follower, or a remote client.
var callPaths = []string{"leader", "follower", "client"}

// storeFor returns the store to call for one of callPaths. The client is connected to the leader.
func (c *cluster) storeFor(path string) lease.FullStore {
	leader, followers := c.leaderAndFollowers()
	switch path {
	case "leader":
		return leader
	case "follower":
		return followers[0]
	}
	cl, err := client.Dial(leader.Addr())
	c.must(err)
	c.Cleanup(func() { cl.Close() })
	return cl
}

// onEveryPath runs f as a sub-benchmark for each of callPaths, each time with a new cluster.
func onEveryPath(b *testing.B, f func(*testing.B, lease.FullStore)) {
	for _, path := range callPaths {
		b.Run(path, func(b *testing.B) { f(b, openCluster(b).storeFor(path)) })
	}
}

// latencies are the durations of one kind of call.
type latencies []time.Duration

func (l *latencies) addSince(began time.Time) { *l = append(*l, time.Since(began)) }

func (l latencies) report(b *testing.B) { l.reportAs(b, "") }

func (l latencies) reportAs(b *testing.B, prefix string) {
	slices.Sort(l)
	b.ReportMetric(l[len(l)/2].Seconds()*1000, prefix+"p50-ms")
	b.ReportMetric(l[len(l)-1].Seconds()*1000, prefix+"max-ms")
}
