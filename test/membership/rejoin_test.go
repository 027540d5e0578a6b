package membership

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

// startWithFounders starts a node whose list of founders has only the given nodes.
func startWithFounders(c *nodetest.Cluster, id string, founders ...string) *raftlease.Node {
	c.T.Helper()
	var addrs []string
	for _, founder := range founders {
		addrs = append(addrs, c.Peers[founder])
	}
	cfg := c.Config(id)
	cfg.Cluster = raftlease.Founders(addrs...)
	n, err := c.OpenConfig(cfg)
	if err != nil {
		c.T.Fatal(err)
	}
	c.Nodes[id] = n
	return n
}

// withStandby calls f with the founders a, b and c, and the standby d.
func withStandby(t *testing.T, f func(t *testing.T, c *nodetest.Cluster)) {
	nodetest.InMemory(t, []string{"a", "b", "c", "d"}, func(t *testing.T, c *nodetest.Cluster) {
		for id := range c.Peers {
			startWithFounders(c, id, nodetest.ABC...)
		}
		c.Ready()
		nodetest.Acquire(t, c.Nodes["d"], "job", "owner")
		time.Sleep(5 * time.Second)
		f(t, c)
	})
}

// cutPower ends all nodes, which exchange no further message.
func cutPower(c *nodetest.Cluster) {
	c.SetLinks(memnet.Link{Cut: true})
	for _, n := range maps.Clone(c.Nodes) {
		c.Crash(c.Network, n)
	}
	c.SetLinks(memnet.Link{})
}

// A standby is off while three founders shrink to one. After a power cut it starts first, with the voters that it remembers.
func TestRejoin_IgnoresAnOutdatedStandby(t *testing.T) {
	withStandby(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Close(c.Nodes["d"])
		for i, leaving := range []string{"a", "b"} {
			for _, id := range nodetest.ABC[i:] {
				c.Close(c.Nodes[id])
				startWithFounders(c, id, nodetest.ABC[i+1:]...)
				c.Ready()
			}
			c.Eventually("the vote has gone", func() bool { return !nodetest.IsVoter(c.Leader(), leaving) })
			time.Sleep(5 * time.Second)
			c.Close(c.Nodes[leaving])
		}
		cutPower(c)
		startWithFounders(c, "d", nodetest.ABC...)
		time.Sleep(5 * time.Second)
		nodetest.Acquire(t, startWithFounders(c, "c", "c"), "other", "owner")
	})
}

// The power fails during a change of voters that has reached at most one other node. The three nodes that return can still
// elect a leader, whether or not the newest log among them has that change.
func TestRejoin_SurvivesUncommittedVoters(t *testing.T) {
	for _, promotes := range []bool{true, false} {
		withStandby(t, func(t *testing.T, c *nodetest.Cluster) {
			leader := c.Leader()
			others := slices.DeleteFunc(slices.Clone(nodetest.ABC), func(id string) bool { return id == leader.ID() })
			for _, id := range others {
				c.Network.SetLink(leader.ID(), id, memnet.Link{Cut: true})
			}
			r := nodetest.Parts(leader).Replica
			change, changed, witness := r.Demote, c.Nodes[others[0]], leader
			if promotes {
				change, changed, witness = r.Promote, c.Nodes["d"], c.Nodes["d"]
			}
			go change(t.Context(), nodetest.Parts(changed).Members.ServerID(), r.Members()) // it never commits
			time.Sleep(20 * time.Millisecond)
			if nodetest.Parts(witness).Replica.Members().Voters() == 3 {
				t.Fatalf("the change has not reached %s", witness.ID())
			}
			cutPower(c)
			for _, id := range append([]string{witness.ID()}, others...) {
				startWithFounders(c, id, nodetest.ABC...)
				time.Sleep(time.Second)
			}
			c.Ready()
			nodetest.Acquire(t, c.Nodes[witness.ID()], "other", "owner")
		})
	}
}

// G5: a standby that is older than a rolled-back directory does not let its voter start without a majority.
func TestRejoin_RejectsRolledBackDirectoryBesideAnOutdatedStandby(t *testing.T) {
	withStandby(t, func(t *testing.T, c *nodetest.Cluster) {
		c.Close(c.Nodes["d"])
		nodetest.Acquire(t, c.Nodes["a"], "before the copy", "owner")
		c.Close(c.Nodes["a"])
		dir, backup := c.Config("a").Dir, filepath.Join(c.Dir, "backup")
		if err := os.CopyFS(backup, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		nodetest.Acquire(t, startWithFounders(c, "a", nodetest.ABC...), "after the copy", "owner")
		cutPower(c)
		if err := errors.Join(os.RemoveAll(dir), os.Rename(backup, dir)); err != nil {
			t.Fatal(err)
		}
		startWithFounders(c, "d", nodetest.ABC...)
		n := startWithFounders(c, "a", nodetest.ABC...)
		time.Sleep(3 * time.Second)
		if reason := nodetest.Parts(n).Members.WaitReason(); !strings.Contains(reason, "no majority") {
			t.Fatalf("the node waits for %q, want a majority", reason)
		}
		startWithFounders(c, "b", nodetest.ABC...)
		nodetest.AwaitStop(t, n, raftlease.ErrDirectory, "outdated copy")
	})
}

// Callers must not trust a success without the header Raftlease-Cluster. That includes a call which reaches a restarted voter
// while it waits for its majority.
func TestRejoin_NamesTheClusterInALateSuccess(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		nodetest.Acquire(t, c.Leader(), "first", "owner")
		cutPower(c)
		c.Start("a")
		transport := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return c.Network.Host("client").Dial(ctx, addr)
		}}
		defer transport.CloseIdleConnections()
		request, _ := http.NewRequest(http.MethodPost, "http://a:7400/raftlease.v1.LeaseService/Acquire",
			strings.NewReader(`{"name": "job", "owner": "script", "ttl": 15000}`))
		request.Header = http.Header{"Content-Type": {"application/json"}, "Connect-Timeout-Ms": {"30000"}}
		responses := make(chan *http.Response, 1)
		go func() {
			response, _ := transport.RoundTrip(request) // nil after an error
			responses <- response
		}()
		time.Sleep(time.Second)
		c.Start("b")
		response := <-responses
		if response == nil {
			t.Fatal("no response")
		}
		defer response.Body.Close()
		if cluster := response.Header.Get("Raftlease-Cluster"); response.StatusCode != http.StatusOK || cluster == "" {
			t.Errorf("status %d from the cluster %q, want a success that names the cluster", response.StatusCode, cluster)
		}
	})
}
