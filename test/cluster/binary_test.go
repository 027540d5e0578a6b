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

// binaries is a cluster of the program that users run.
type binaries struct {
	t       testing.TB
	path    string // of the program
	dir     string
	cluster string // as all nodes are given it
	peers   map[string]string
	run     map[string]*daemon
	cl      *client.Client
	launch  func(id string, cmd *exec.Cmd) error // starts the process of a node
}

// daemon is one run of raftlease node.
type daemon struct {
	cmd  *exec.Cmd
	log  bytes.Buffer // to be read when it has ended
	done chan struct{}
}

// newBinaries returns a cluster of the program at path with these founders, none of which
// runs yet.
func newBinaries(t *testing.T, path string, ids ...string) *binaries {
	t.Helper()
	b := &binaries{t: t, path: path, dir: t.TempDir(), peers: map[string]string{}, run: map[string]*daemon{}}
	b.launch = func(_ string, cmd *exec.Cmd) error { return cmd.Start() }
	for _, id := range ids {
		b.peers[id] = loopback.Addr(t)
	}
	b.cluster = "founders:" + strings.Join(slices.Collect(maps.Values(b.peers)), ",")
	var err error
	if b.cl, err = client.Dial(slices.Collect(maps.Values(b.peers))...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.cl.Close() })
	return b
}

// start starts a node. Later flags count.
func (b *binaries) start(id string, flags ...string) *daemon {
	b.t.Helper()
	d := &daemon{done: make(chan struct{})}
	d.cmd = exec.Command(b.path, append([]string{"node", "--id", id, "--dir", b.dirOf(id),
		"--listen", b.peers[id], "--cluster", b.cluster}, flags...)...)
	d.cmd.Stderr = &d.log
	if err := b.launch(id, d.cmd); err != nil {
		b.t.Fatal(err)
	}
	go func() {
		defer close(d.done)
		_ = d.cmd.Wait() // its state tells
	}()
	b.t.Cleanup(func() {
		_ = d.cmd.Process.Kill()
		<-d.done
	})
	return d
}

// ends waits for the end of a run, and checks its exit code and that it said why.
func (b *binaries) ends(d *daemon, code int, why ...string) {
	b.t.Helper()
	select {
	case <-d.done:
	case <-testContext(b.t).Done():
		b.t.Fatal("the process goes on")
	}
	if got := d.cmd.ProcessState.ExitCode(); got != code {
		b.t.Errorf("exit code %d, want %d: %s", got, code, &d.log)
	}
	for _, text := range why {
		if !strings.Contains(d.log.String(), text) {
			b.t.Errorf("it lacks %q: %s", text, &d.log)
		}
	}
}

// The program that users run.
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
	t.Run("ordinary life", func(t *testing.T) { ordinaryLife(t, newBinaries(t, path, "a", "b", "c")) })
	t.Run("one configuration, with a record", func(t *testing.T) { withARecord(t, newBinaries(t, path, "a", "b", "c")) })
	t.Run("all disks lost, with a record", func(t *testing.T) { losesAll(t, newBinaries(t, path, "a", "b", "c")) })
	t.Run("host names", func(t *testing.T) { withNames(t, newBinaries(t, path, "a", "b", "c")) })
	t.Run("operations in random order", func(t *testing.T) { inRandomOrder(t, newBinaries(t, path, "a", "b", "c")) })
	t.Run("faults", func(t *testing.T) { binaryFaults(t, newBinaries(t, path, "a", "b", "c")) })
}

// binaryFaults are what can go wrong on the program's port and in its directory.
func binaryFaults(t *testing.T, b *binaries) {
	t.Parallel()
	for id := range b.peers {
		b.run[id] = b.start(id)
	}
	if _, err := b.cl.Transfer(testContext(t), "a"); err != nil {
		t.Fatal(err)
	}
	h := renewAll(t, b.cl, 15*time.Second, "kept 1", "kept 2")
	t.Run("G8 garbage on the port", b.garbageOnThePort)
	t.Run("case 10, two on one directory", b.twoOnOneDirectory)
	t.Run("case 29, a disk that was wiped", b.wipedDisk)
	before := h.count()
	eventually(t, "renewals", func() bool { return h.count() > before+3 })
	h.end()
}

func (b *binaries) twoOnOneDirectory(t *testing.T) {
	second := b.start("a", "--listen", loopback.Addr(t))
	b.ends(second, 1, "node a", "in use")
	if _, err := b.cl.Acquire(testContext(t), "after a second process", "the test", time.Hour); err != nil {
		t.Error(err)
	}
}

// A node that comes back without its disk is another server: it takes no part with
// a vote that it may have given before, and gets one of its own.
func (b *binaries) wipedDisk(t *testing.T) {
	c := b.run["c"]
	if err := c.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	b.ends(c, 0)
	if err := os.RemoveAll(b.dirOf("c")); err != nil {
		t.Fatal(err)
	}
	b.run["c"] = b.start("c")
	eventually(t, "the node has a vote again", func() bool {
		s, err := b.cl.Status(testContext(t), b.peers["a"])
		return err == nil && len(s.Members) == 3 && !slices.ContainsFunc(s.Members, func(m client.Member) bool { return !m.Voter })
	})
	if _, err := b.cl.Acquire(testContext(t), "after a wipe", "the test", time.Hour); err != nil {
		t.Error(err)
	}
}

// ordinaryLife has one configuration for all nodes at every start, and cluster status tells
// the truth all the time.
func ordinaryLife(t *testing.T, b *binaries) {
	t.Parallel()
	forgotten := exec.Command(b.path, "node", "--dir", b.dirOf("a"))
	if said, _ := forgotten.CombinedOutput(); forgotten.ProcessState.ExitCode() != 2 || !strings.Contains(string(said), "--cluster is \"\", want founders:host:port,…") {
		t.Errorf("without --cluster: exit code %d: %s", forgotten.ProcessState.ExitCode(), said)
	}

	// Started in any order.
	b.run["c"] = b.start("c")
	b.says("c has not joined a cluster yet", "waiting for", b.peers["a"], b.peers["b"])
	b.run["a"] = b.start("a")
	b.says("has not joined a cluster yet", "waiting for "+b.peers["b"])
	b.run["b"] = b.start("b")
	b.says("3 of 3 voters are up: can tolerate 1 failure\n", "voters: ", "; leader: ")
	if _, err := b.cl.Acquire(testContext(t), "kept", "the test", time.Hour); err != nil {
		t.Fatal(err)
	}

	// A lost data directory.
	b.kill("c")
	b.says("2 of 3 voters are up: cannot tolerate a failure; c has been unreachable for ")
	if err := os.RemoveAll(b.dirOf("c")); err != nil {
		t.Fatal(err)
	}
	b.run["c"] = b.start("c")
	b.says("3 of 3 voters are up: can tolerate 1 failure\n")

	// It is lost again, and the node comes back to a member that lacks a grant. The two elect nobody.
	b.settled("a", "b", "c")
	b.kill("b")
	missed, err := b.cl.Acquire(testContext(t), "missed", "the test", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	b.kill("a", "c")
	if err := os.RemoveAll(b.dirOf("c")); err != nil {
		t.Fatal(err)
	}
	b.run["b"], b.run["c"] = b.start("b"), b.start("c")
	eventually(t, "the empty node has found the cluster", func() bool {
		s, err := b.cl.Status(testContext(t), b.peers["c"])
		return err == nil && s.Cluster != ""
	})
	b.says("b is waiting: ")
	b.run["a"] = b.start("a")
	b.says("3 of 3 voters are up: can tolerate 1 failure\n")
	if r, err := b.cl.Get(testContext(t), "missed"); err != nil || r.Token != missed.Token {
		t.Errorf("the lease is %+v, %v; want token %d", r, err, missed.Token)
	}

	// A node that is not in the list stands by. One that is removed ends, and whoever
	// starts it again gets another server.
	b.peers["d"] = loopback.Addr(t)
	b.run["d"] = b.start("d")
	b.says("3 of 3 voters are up: can tolerate 1 failure\n", "; standbys: d;")
	eventually(t, "the node is removed", func() bool { // one that has not learned yet that it is a member joins again
		if err := b.cl.RemoveMember(testContext(t), "d"); err != nil {
			t.Fatal(err)
		}
		select {
		case <-b.run["d"].done:
			return true
		case <-time.After(3 * time.Second): // it learns of it within one; removed again at once, it never would
			return false
		}
	})
	b.ends(b.run["d"], 67, "If you restart this node")
	b.run["d"] = b.start("d")
	b.says("3 of 3 voters are up: can tolerate 1 failure\n", "; standbys: d;")

	// A restart of all at once, of which one is early.
	b.kill("a", "b", "c", "d")
	b.run["b"] = b.start("b")
	b.says("1 of 3 voters is up: no quorum, so leases cannot be granted or renewed until 1 more voter is up; ", "a has been unreachable for ", "b is waiting: ")
	for _, id := range []string{"d", "c", "a"} {
		b.run[id] = b.start(id)
	}
	b.says("3 of 3 voters are up: can tolerate 1 failure\n", "; standbys: d;")
	if r, err := b.cl.Get(testContext(t), "kept"); err != nil || r.Owner != "the test" {
		t.Errorf("the lease is %+v, %v; want the one of before", r, err)
	}
}

// settled waits until each of these nodes has exactly their disks as the members, all with a vote.
func (b *binaries) settled(ids ...string) {
	b.t.Helper()
	eventually(b.t, "all nodes know the same voters", func() bool {
		votes := map[string]int{}
		for _, id := range ids {
			s, err := b.cl.Status(testContext(b.t), b.peers[id])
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

func (b *binaries) dirOf(id string) string { return filepath.Join(b.dir, "node "+id) }

// kill ends these nodes without a warning, at once.
func (b *binaries) kill(ids ...string) {
	b.t.Helper()
	for _, id := range ids {
		if err := b.run[id].cmd.Process.Kill(); err != nil {
			b.t.Fatal(err)
		}
	}
	for _, id := range ids {
		<-b.run[id].done
	}
}

// says waits until cluster status says all of this.
func (b *binaries) says(want ...string) {
	b.t.Helper()
	var said []byte
	addrs := strings.Join(slices.Sorted(maps.Values(b.peers)), ",")
	eventually(b.t, fmt.Sprintf("cluster status says %q", want), func() bool {
		said, _ = exec.Command(b.path, "cluster", "status", "--addr", addrs).CombinedOutput() // its exit code is the cluster's state
		return !slices.ContainsFunc(want, func(s string) bool { return !strings.Contains(string(said), s) })
	}, func() { b.t.Logf("it says\n%s", said) })
}
