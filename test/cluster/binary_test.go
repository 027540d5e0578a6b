//go:build unix

package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

// binaryCluster is a cluster of processes of the raftlease command, with a client.
type binaryCluster struct {
	*process.Cluster
	t      testing.TB
	client *client.Client
}

// newBinaryCluster returns a cluster of the executable at path, with ids as its founders. It starts no node.
func newBinaryCluster(t *testing.T, path string, ids ...string) *binaryCluster {
	t.Helper()
	b := &binaryCluster{Cluster: process.NewCluster(t, path, ids...), t: t}
	var err error
	b.client, err = client.Dial(b.AddrList()...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.client.Close() })
	return b
}

// TestCommand_KeepsLeasesThroughOperations runs clusters of the raftlease command, as users do.
func TestCommand_KeepsLeasesThroughOperations(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	path := process.Build(t)
	t.Run("lifecycle with founders", func(t *testing.T) { testLifecycleWithFounders(t, newBinaryCluster(t, path, "a", "b", "c")) })
	t.Run("lifecycle with a registry", func(t *testing.T) { testLifecycleWithRegistry(t, newBinaryCluster(t, path, "a", "b", "c")) })
	t.Run("majority of disks lost", func(t *testing.T) { testLostMajority(t, newBinaryCluster(t, path, "a", "b", "c")) })
	t.Run("host names", func(t *testing.T) { testHostNames(t, newBinaryCluster(t, path, "a", "b", "c")) })
	t.Run("operations in random order", func(t *testing.T) { testRandomOperations(t, newBinaryCluster(t, path, "a", "b", "c")) })
	t.Run("faults", func(t *testing.T) { testBinaryFaults(t, newBinaryCluster(t, path, "a", "b", "c")) })
}

// testBinaryFaults injects faults at a node's port and in its data directory.
func testBinaryFaults(t *testing.T, b *binaryCluster) {
	t.Parallel()
	for id := range b.Addrs {
		b.Start(id)
	}
	makeLeader(t, b.client, "a")
	renewals := startRenewing(t, b.client, 15*time.Second, "kept 1", "kept 2")
	t.Run("G8 garbage on the port", b.testGarbageOnPort)
	t.Run("case 10, two processes in one directory", b.testSharedDirectory)
	t.Run("case 29, a wiped disk", b.testWipedDisk)
	before := renewals.count()
	eventually(t, "renewals", func() bool { return renewals.count() > before+3 })
	renewals.stop()
}

func (b *binaryCluster) testSharedDirectory(t *testing.T) {
	process.Start(t, b.NodeCommand("a", "--listen", loopback.Addr(t))).WantExit(1, "node a", "in use")
	if _, err := b.client.Acquire(testContext(t), "after a second process", "the test", time.Hour); err != nil {
		t.Error(err)
	}
}

// A node that restarts without its data is a new server. It must not reuse its former server's vote, which may already
// have been cast. The cluster makes it a voter again.
func (b *binaryCluster) testWipedDisk(t *testing.T) {
	b.Stop("c")
	b.Wipe("c")
	b.Start("c")
	eventually(t, "the node has a vote again", func() bool {
		s, err := b.client.Status(testContext(t), b.Addrs["a"])
		return err == nil && len(s.Members) == 3 && !slices.ContainsFunc(s.Members, func(m client.Member) bool { return !m.Voter })
	})
	if _, err := b.client.Acquire(testContext(t), "after a wipe", "the test", time.Hour); err != nil {
		t.Error(err)
	}
}

// testLifecycleWithFounders starts all nodes with the same configuration every time, and checks that "cluster
// status" is accurate at each stage.
func testLifecycleWithFounders(t *testing.T, b *binaryCluster) {
	t.Parallel()
	withoutCluster := b.Command("node", "--dir", b.DirOf("a"))
	if output, _ := withoutCluster.CombinedOutput(); withoutCluster.ProcessState.ExitCode() != 2 || !strings.Contains(string(output), "--cluster is \"\", want founders:host:port,…") {
		t.Errorf("without --cluster: exit code %d: %s", withoutCluster.ProcessState.ExitCode(), output)
	}

	// The nodes may start in any order.
	b.Start("c")
	b.awaitStatusText("c has not joined a cluster yet", "waiting for", b.Addrs["a"], b.Addrs["b"])
	b.Start("a")
	b.awaitStatusText("has not joined a cluster yet", "waiting for "+b.Addrs["b"])
	b.Start("b")
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n", "voters: ", "; leader: ")
	if _, err := b.client.Acquire(testContext(t), "kept", "the test", time.Hour); err != nil {
		t.Fatal(err)
	}

	// A node loses its data directory.
	b.Kill("c")
	b.awaitStatusText("2 of 3 voters are up: cannot tolerate a failure; c has been unreachable for ")
	b.Wipe("c")
	b.Start("c")
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n")

	// Node c loses its directory again, and restarts while only b is running, which has missed a grant. These two nodes
	// must not elect a leader.
	b.awaitVoters("a", "b", "c")
	b.Kill("b")
	missed, err := b.client.Acquire(testContext(t), "missed", "the test", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	b.Kill("a", "c")
	b.Wipe("c")
	b.Start("b")
	b.Start("c")
	eventually(t, "the empty node has found the cluster", func() bool {
		s, err := b.client.Status(testContext(t), b.Addrs["c"])
		return err == nil && s.Cluster != ""
	})
	b.awaitStatusText("b is waiting: ")
	b.Start("a")
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n")
	if r, err := b.client.Get(testContext(t), "missed"); err != nil || r.Token != missed.Token {
		t.Errorf("the lease is %+v, %v; want token %d", r, err, missed.Token)
	}

	// A node that is not a founder becomes a standby. A removed node exits, and restarts as a new server.
	b.Start("d")
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n", "; standbys: d;")
	eventually(t, "the node is removed", func() bool { // retry, because a node rejoins if it has not yet learned that it was admitted
		if err := b.client.RemoveMember(testContext(t), "d"); err != nil {
			t.Fatal(err)
		}
		select {
		case <-b.Nodes["d"].Done():
			return true
		case <-time.After(3 * time.Second): // the node exits within a second, unless it has rejoined
			return false
		}
	})
	b.Nodes["d"].WantExit(67, "If you restart this node")
	b.Start("d")
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n", "; standbys: d;")

	// All nodes restart, and one of them starts before the others.
	b.Kill("a", "b", "c", "d")
	b.Start("b")
	b.awaitStatusText("1 of 3 voters is up: no quorum, so leases cannot be granted or renewed until 1 more voter is up; ", "a has been unreachable for ", "b is waiting: ")
	for _, id := range []string{"d", "c", "a"} {
		b.Start(id)
	}
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n", "; standbys: d;")
	if r, err := b.client.Get(testContext(t), "kept"); err != nil || r.Owner != "the test" {
		t.Errorf("the lease is %+v, %v; want the original grant", r, err)
	}
}

// awaitVoters waits until all the given nodes report the same members: one server per node, each of them a voter.
func (b *binaryCluster) awaitVoters(ids ...string) {
	b.t.Helper()
	eventually(b.t, "all nodes know the same voters", func() bool {
		votes := map[string]int{}
		for _, id := range ids {
			s, err := b.client.Status(testContext(b.t), b.Addrs[id])
			if err != nil || len(s.Members) != len(ids) {
				return false
			}
			for _, m := range s.Members {
				if !m.Voter {
					return false
				}
				votes[m.Server]++
			}
		}
		return len(votes) == len(ids)
	})
}

// awaitStatusText waits until the output of "cluster status" contains all the given texts.
func (b *binaryCluster) awaitStatusText(want ...string) {
	b.t.Helper()
	var output []byte
	addrs := strings.Join(b.AddrList(), ",")
	eventually(b.t, fmt.Sprintf("cluster status prints %q", want), func() bool {
		output, _ = b.Command("cluster", "status", "--addr", addrs).CombinedOutput() // the exit code reflects the cluster's health
		return !slices.ContainsFunc(want, func(s string) bool { return !strings.Contains(string(output), s) })
	}, func() { b.t.Logf("last output:\n%s", output) })
}
