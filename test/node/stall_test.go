package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/cluster/clustertest"
	"github.com/raftlease/raftlease/internal/disk/raftstore"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/lease"
)

// withdrawalTime is the 4 s after which a node with a stalled disk withdraws, and the time for a few messages.
const withdrawalTime = 4*time.Second + 50*time.Millisecond

// stallCluster is a cluster whose disks can stall.
type stallCluster struct {
	*nodetest.Cluster
	disks map[string]*faultyDisk
}

// inStallCluster calls f in virtual time, with a cluster that node a leads. configure may be nil.
func inStallCluster(t *testing.T, ids []string, configure func(*raftlease.Config), f func(*testing.T, stallCluster)) {
	nodetest.InMemory(t, ids, func(t *testing.T, nodes *nodetest.Cluster) {
		c := stallCluster{nodes, map[string]*faultyDisk{}}
		for _, id := range ids {
			cfg := c.Config(id)
			if configure != nil {
				configure(&cfg)
			}
			c.disks[id] = &faultyDisk{Directory: raftstore.Directory(cfg.Dir)}
			on := c.Host(cfg)
			on.Disk = c.disks[id]
			n, err := hosted.Open(cfg, on)
			if err != nil {
				t.Fatal(err)
			}
			c.Nodes[id] = n
		}
		c.Ready()
		makeLeader(nodes, "a")
		time.Sleep(10 * time.Second) // the members store what they know about each other
		f(t, c)
	})
}

// stall blocks the writes of these nodes until resume is called or the test ends.
func (c stallCluster) stall(ids ...string) (resume func()) {
	hang := make(chan struct{})
	for _, id := range ids {
		c.disks[id].hangUntil.Store(&hang)
	}
	resume = sync.OnceFunc(func() { close(hang) })
	c.T.Cleanup(resume)
	return resume
}

// startWrite gives every node an entry to store.
func (c stallCluster) startWrite() {
	ctx, cancel := nodetest.WithTimeout(10 * time.Millisecond)
	defer cancel()
	_, _ = c.Leader().Acquire(ctx, fmt.Sprint("write ", time.Now().UnixNano()), "owner", time.Hour)
}

// assertRecovers requires that every node serves and has caught up within 3 s.
func (c stallCluster) assertRecovers() {
	c.T.Helper()
	ctx, cancel := nodetest.WithTimeout(3 * time.Second)
	defer cancel()
	for id, n := range c.Nodes {
		_, err := n.Acquire(ctx, fmt.Sprint(id, time.Now().UnixNano()), "owner", time.Hour)
		if err := errors.Join(err, n.Ready(ctx), n.Health()); err != nil {
			c.T.Fatalf("node %s after the stall: %v", id, err)
		}
	}
}

// Case 28, G5: nodes withdraw during repeated stalls of their disks, and return with all grants.
func TestStall_NodesWithdrawAndReturn(t *testing.T) {
	for name, tc := range map[string]struct{ nodes, stalled []string }{
		"leader":              {nodetest.ABC, []string{"a"}},
		"follower":            {nodetest.ABC, []string{"b"}},
		"both followers":      {nodetest.ABC, []string{"b", "c"}},
		"leader and follower": {nodetest.ABC, []string{"a", "b"}},
		"all":                 {nodetest.ABC, nodetest.ABC},
		"single node":         {[]string{"a"}, []string{"a"}},
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "all" {
				t.Skip("slow")
			}
			inStallCluster(t, tc.nodes, nil, func(t *testing.T, c stallCluster) {
				held, err := c.Nodes["a"].Acquire(nodetest.Context(t), "held", "owner", time.Hour)
				if err != nil {
					t.Fatal(err)
				}
				for _, length := range []time.Duration{6 * time.Second, 55 * time.Second, 15 * time.Second} {
					makeLeader(c.Cluster, "a")
					c.assertRecovers()
					resume := c.stall(tc.stalled...)
					c.startWrite()
					time.Sleep(withdrawalTime)
					for _, id := range tc.stalled {
						assertWithdrawn(t, c.Nodes[id])
					}
					time.Sleep(length - withdrawalTime)
					resume()
					c.assertRecovers()
				}
				if _, err := c.Nodes["a"].Renew(nodetest.Context(t), held, time.Hour); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func assertWithdrawn(t *testing.T, n *raftlease.Node) {
	t.Helper()
	nodetest.AssertError(t, n.Health(), "disk is stalled")
	if s := n.Status(); s.State == "leader" || s.Leader != "" || nodetest.Parts(n).Replica.Serves() {
		t.Errorf("node %s has not withdrawn: %+v", n.ID(), s)
	}
	response := httptest.NewRecorder()
	n.Handler().ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/livez", nil))
	if response.Code != http.StatusOK {
		t.Errorf("/livez of node %s: %d %s", n.ID(), response.Code, response.Body)
	}
}

// The voters do not wait for the silence of a stalled leader, which passes over a voter that has stalled too.
func TestStall_AnotherNodeLeadsAtOnce(t *testing.T) {
	t.Parallel()
	inStallCluster(t, []string{"a", "b", "c", "d", "e"}, nil, func(t *testing.T, c stallCluster) {
		c.stall("a", "b")
		began := time.Now()
		nodetest.Acquire(t, c.Nodes["c"], "next", "owner")
		if took := time.Since(began); took > withdrawalTime {
			t.Errorf("the next grant took %v, want at most %v", took, withdrawalTime)
		}
	})
}

// The first write to stall is the term of an election that needs this node.
func TestStall_DuringAVote(t *testing.T) {
	t.Parallel()
	for _, stalled := range [][]string{{"b"}, {"c"}, {"b", "c"}} {
		inStallCluster(t, nodetest.ABC, nil, func(t *testing.T, c stallCluster) {
			resume := c.stall(stalled...)
			c.Crash(c.Network, c.Nodes["a"])
			time.Sleep(15 * time.Second)
			resume()
			c.assertRecovers()
		})
	}
}

func TestStall_NodeStopsAtItsLimit(t *testing.T) {
	t.Parallel()
	for timeout, limit := range map[time.Duration]time.Duration{0: time.Minute, 4 * time.Second: 4 * time.Second, 9 * time.Second: 9 * time.Second} {
		inStallCluster(t, nodetest.ABC, func(cfg *raftlease.Config) { cfg.DiskTimeout = timeout }, func(t *testing.T, c stallCluster) {
			c.stall("a")
			c.startWrite()
			time.Sleep(limit - 100*time.Millisecond)
			if err := c.Nodes["a"].Err(); err != nil {
				t.Errorf("DiskTimeout %v: stopped early: %v", timeout, err)
			}
			time.Sleep(200 * time.Millisecond)
			nodetest.AssertError(t, c.Nodes["a"].Err(), raftlease.ErrDisk, fmt.Sprint("timed out after ", limit))
			nodetest.AwaitStop(t, c.Nodes["a"], raftlease.ErrDisk)
		})
	}
}

func TestStall_CloseDoesNotWaitForTheDisk(t *testing.T) {
	t.Parallel()
	// The watchdog notices Close at its next tick. Then the server and the store each have their usual timeout.
	const limit = 100*time.Millisecond + time.Second + withdrawalTime
	for _, id := range []string{"a", "b"} {
		inStallCluster(t, nodetest.ABC, nil, func(t *testing.T, c stallCluster) {
			c.stall(id)
			c.startWrite()
			time.Sleep(10 * time.Second)
			began := time.Now()
			nodetest.AssertError(t, c.Nodes[id].Close(), raftlease.ErrDisk)
			if took := time.Since(began); took > limit {
				t.Errorf("node %s closed after %v", id, took)
			}
		})
	}
}

// A node with nothing to store goes on renewing, even as the leader. It withdraws with the first entry.
func TestStall_IdleNodeKeepsItsLeases(t *testing.T) {
	t.Parallel()
	inStallCluster(t, nodetest.ABC, nil, func(t *testing.T, c stallCluster) {
		n := c.Nodes["a"]
		g := nodetest.Acquire(t, n, "held", "owner")
		c.stall("a")
		for range 30 {
			time.Sleep(time.Second)
			if _, err := n.Renew(nodetest.Context(t), g, nodetest.TTL); err != nil {
				t.Fatal(err)
			}
		}
		nodetest.AssertError(t, n.Health(), "disk is stalled")
		c.startWrite()
		time.Sleep(200 * time.Millisecond)
		assertWithdrawn(t, n)
	})
}

// The watches and calls of a client move to another member.
func TestStall_ClientsMoveOn(t *testing.T) {
	t.Parallel()
	inStallCluster(t, nodetest.ABC, nil, func(t *testing.T, c stallCluster) {
		cfg := client.Config{Addrs: []string{c.Peers["a"]}}
		watcher, waiter := c.Client(cfg), c.Client(cfg)
		held := nodetest.Acquire(t, c.Nodes["b"], "job", "first")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second+withdrawalTime+500*time.Millisecond)
		defer cancel()
		var calls sync.WaitGroup
		defer calls.Wait()
		calls.Go(func() {
			errSeen := errors.New("seen")
			nodetest.AssertError(t, watcher.Watch(ctx, "job", 0, func(e lease.Event) error {
				if e.Record.Owner == "second" {
					return errSeen
				}
				return nil
			}), errSeen)
		})
		calls.Go(func() {
			if _, err := waiter.AcquireWait(ctx, "job", "second", nodetest.TTL); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(time.Second)
		c.stall("a")
		if err := c.Nodes["b"].Release(ctx, held); err != nil {
			t.Error(err)
		}
	})
}

// A stalled voter loses its vote to a standby, as a stopped one does.
func TestStall_VoteMovesToAStandby(t *testing.T) {
	t.Parallel()
	registry := clustertest.NewMemory(1)
	recorded := func(cfg *raftlease.Config) { cfg.Cluster = cluster.Recorded(registry.Start(cfg.ID)) }
	inStallCluster(t, []string{"a", "b", "c", "d"}, recorded, func(t *testing.T, c stallCluster) {
		resume := c.stall("a")
		c.startWrite()
		time.Sleep(25 * time.Second)
		for id := range c.Nodes {
			if votes := nodetest.IsVoter(c.Leader(), id); votes != (id != "a") {
				t.Errorf("node %s votes: %t", id, votes)
			}
		}
		resume()
		c.Ready()
	})
}
