//go:build unix

package cluster

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/test/loopback"
)

// binaryCluster is a cluster of processes of the raftlease command.
type binaryCluster struct {
	t           testing.TB
	executable  string // the path of the executable
	dir         string
	clusterFlag string // the value of --cluster for all nodes
	peers       map[string]string
	running     map[string]*daemon
	client      *client.Client
	launch      func(id string, cmd *exec.Cmd) error // starts the process of a node
}

// daemon is one run of "raftlease node".
type daemon struct {
	cmd  *exec.Cmd
	log  bytes.Buffer // read it only after done is closed
	done chan struct{}
}

// newBinaryCluster returns a cluster of the executable at path, with ids as its founders. It starts no node.
func newBinaryCluster(t *testing.T, path string, ids ...string) *binaryCluster {
	t.Helper()
	b := &binaryCluster{t: t, executable: path, dir: t.TempDir(), peers: map[string]string{}, running: map[string]*daemon{}}
	b.launch = func(_ string, cmd *exec.Cmd) error { return cmd.Start() }
	for _, id := range ids {
		b.peers[id] = loopback.Addr(t)
	}
	b.clusterFlag = "founders:" + strings.Join(slices.Collect(maps.Values(b.peers)), ",")
	var err error
	b.client, err = client.Dial(slices.Collect(maps.Values(b.peers))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.client.Close() })
	return b
}

// start starts a node. The given flags override the default ones.
func (b *binaryCluster) start(id string, flags ...string) *daemon {
	b.t.Helper()
	d := &daemon{done: make(chan struct{})}
	d.cmd = exec.Command(b.executable, append([]string{"node", "--id", id, "--dir", b.dirOf(id),
		"--listen", b.peers[id], "--cluster", b.clusterFlag}, flags...)...)
	d.cmd.Stderr = &d.log
	if err := b.launch(id, d.cmd); err != nil {
		b.t.Fatal(err)
	}
	go func() {
		defer close(d.done)
		_ = d.cmd.Wait() // awaitExit checks ProcessState
	}()
	b.t.Cleanup(func() {
		_ = d.cmd.Process.Kill()
		<-d.done
	})
	return d
}

// awaitExit waits for d to exit, and checks its exit code and that its log contains all the given texts.
func (b *binaryCluster) awaitExit(d *daemon, code int, wantLog ...string) {
	b.t.Helper()
	select {
	case <-d.done:
	case <-testContext(b.t).Done():
		b.t.Fatal("the process did not exit")
	}
	if got := d.cmd.ProcessState.ExitCode(); got != code {
		b.t.Errorf("exit code %d, want %d: %s", got, code, &d.log)
	}
	for _, text := range wantLog {
		if !strings.Contains(d.log.String(), text) {
			b.t.Errorf("the log lacks %q: %s", text, &d.log)
		}
	}
}

// TestBinary runs clusters of the raftlease command, as users do.
func TestBinary(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	path := filepath.Join(t.TempDir(), "raftlease")
	build := exec.Command("go", "build", "-o", path, "github.com/raftlease/raftlease/cmd/raftlease")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v: %s", err, out)
	}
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
	for id := range b.peers {
		b.running[id] = b.start(id)
	}
	if _, err := b.client.Transfer(testContext(t), "a"); err != nil {
		t.Fatal(err)
	}
	renewals := startRenewing(t, b.client, 15*time.Second, "kept 1", "kept 2")
	t.Run("G8 garbage on the port", b.testGarbageOnPort)
	t.Run("case 10, two processes in one directory", b.testSharedDirectory)
	t.Run("case 29, a wiped disk", b.testWipedDisk)
	before := renewals.count()
	eventually(t, "renewals", func() bool { return renewals.count() > before+3 })
	renewals.stop()
}

func (b *binaryCluster) testSharedDirectory(t *testing.T) {
	second := b.start("a", "--listen", loopback.Addr(t))
	b.awaitExit(second, 1, "node a", "in use")
	if _, err := b.client.Acquire(testContext(t), "after a second process", "the test", time.Hour); err != nil {
		t.Error(err)
	}
}

// A node that restarts without its data is a new server. It must not reuse its former server's vote, which may already
// have been cast. The cluster makes it a voter again.
func (b *binaryCluster) testWipedDisk(t *testing.T) {
	c := b.running["c"]
	if err := c.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.awaitExit(c, 0)
	if err := os.RemoveAll(b.dirOf("c")); err != nil {
		t.Fatal(err)
	}
	b.running["c"] = b.start("c")
	eventually(t, "the node has a vote again", func() bool {
		s, err := b.client.Status(testContext(t), b.peers["a"])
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
	withoutCluster := exec.Command(b.executable, "node", "--dir", b.dirOf("a"))
	if output, _ := withoutCluster.CombinedOutput(); withoutCluster.ProcessState.ExitCode() != 2 || !strings.Contains(string(output), "--cluster is \"\", want founders:host:port,…") {
		t.Errorf("without --cluster: exit code %d: %s", withoutCluster.ProcessState.ExitCode(), output)
	}

	// The nodes may start in any order.
	b.running["c"] = b.start("c")
	b.awaitStatusText("c has not joined a cluster yet", "waiting for", b.peers["a"], b.peers["b"])
	b.running["a"] = b.start("a")
	b.awaitStatusText("has not joined a cluster yet", "waiting for "+b.peers["b"])
	b.running["b"] = b.start("b")
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n", "voters: ", "; leader: ")
	if _, err := b.client.Acquire(testContext(t), "kept", "the test", time.Hour); err != nil {
		t.Fatal(err)
	}

	// A node loses its data directory.
	b.kill("c")
	b.awaitStatusText("2 of 3 voters are up: cannot tolerate a failure; c has been unreachable for ")
	if err := os.RemoveAll(b.dirOf("c")); err != nil {
		t.Fatal(err)
	}
	b.running["c"] = b.start("c")
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n")

	// Node c loses its directory again, and restarts while only b is running, which has missed a grant. These two nodes
	// must not elect a leader.
	b.awaitVoters("a", "b", "c")
	b.kill("b")
	missed, err := b.client.Acquire(testContext(t), "missed", "the test", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	b.kill("a", "c")
	if err := os.RemoveAll(b.dirOf("c")); err != nil {
		t.Fatal(err)
	}
	b.running["b"], b.running["c"] = b.start("b"), b.start("c")
	eventually(t, "the empty node has found the cluster", func() bool {
		s, err := b.client.Status(testContext(t), b.peers["c"])
		return err == nil && s.Cluster != ""
	})
	b.awaitStatusText("b is waiting: ")
	b.running["a"] = b.start("a")
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n")
	if r, err := b.client.Get(testContext(t), "missed"); err != nil || r.Token != missed.Token {
		t.Errorf("the lease is %+v, %v; want token %d", r, err, missed.Token)
	}

	// A node that is not a founder becomes a standby. A removed node exits, and restarts as a new server.
	b.peers["d"] = loopback.Addr(t)
	b.running["d"] = b.start("d")
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n", "; standbys: d;")
	eventually(t, "the node is removed", func() bool { // retry, because a node rejoins if it has not yet learned that it was admitted
		if err := b.client.RemoveMember(testContext(t), "d"); err != nil {
			t.Fatal(err)
		}
		select {
		case <-b.running["d"].done:
			return true
		case <-time.After(3 * time.Second): // the node exits within a second, unless it has rejoined
			return false
		}
	})
	b.awaitExit(b.running["d"], 67, "If you restart this node")
	b.running["d"] = b.start("d")
	b.awaitStatusText("3 of 3 voters are up: can tolerate 1 failure\n", "; standbys: d;")

	// All nodes restart, and one of them starts before the others.
	b.kill("a", "b", "c", "d")
	b.running["b"] = b.start("b")
	b.awaitStatusText("1 of 3 voters is up: no quorum, so leases cannot be granted or renewed until 1 more voter is up; ", "a has been unreachable for ", "b is waiting: ")
	for _, id := range []string{"d", "c", "a"} {
		b.running[id] = b.start(id)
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
			s, err := b.client.Status(testContext(b.t), b.peers[id])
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

func (b *binaryCluster) dirOf(id string) string { return filepath.Join(b.dir, "node "+id) }

// kill sends SIGKILL to all these nodes, and waits for them to exit.
func (b *binaryCluster) kill(ids ...string) {
	b.t.Helper()
	for _, id := range ids {
		if err := b.running[id].cmd.Process.Kill(); err != nil {
			b.t.Fatal(err)
		}
	}
	for _, id := range ids {
		<-b.running[id].done
	}
}

// awaitStatusText waits until the output of "cluster status" contains all the given texts.
func (b *binaryCluster) awaitStatusText(want ...string) {
	b.t.Helper()
	var output []byte
	addrs := strings.Join(slices.Sorted(maps.Values(b.peers)), ",")
	eventually(b.t, fmt.Sprintf("cluster status prints %q", want), func() bool {
		output, _ = exec.Command(b.executable, "cluster", "status", "--addr", addrs).CombinedOutput() // the exit code reflects the cluster's health
		return !slices.ContainsFunc(want, func(s string) bool { return !strings.Contains(string(output), s) })
	}, func() { b.t.Logf("last output:\n%s", output) })
}
