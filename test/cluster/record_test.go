package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/loopback"
)

// withARecord has one configuration for every node at every start, a record in a database,
// and goes through what a service lives through: it starts one after the other, grows, is
// updated, shrinks, loses disks and addresses. Holders in other processes notice nothing.
func withARecord(t *testing.T, b *binaries) {
	t.Parallel()
	b.cluster = "sqlite:" + filepath.Join(b.dir, "app.db") + "#orders"

	// A library that is rolled into a running service: nobody waits for the others.
	b.run["a"] = b.start("a")
	b.says("1 of 1 voters is up")
	kept, err := b.cl.Acquire(testContext(t), "kept", "the test", time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	b.join("b", "c")
	b.says("3 of 3 voters are up: can tolerate 1 failure", "voters: a, b, c")
	lost := runJobs(t, b.peers["a"], 100)

	// A rolling update to new nodes with empty disks, until nobody of before is left.
	b.join("d", "e", "f")
	for _, id := range []string{"a", "b", "c"} {
		b.stop(id)
	}
	b.says("3 of 3 voters are up: can tolerate 1 failure", "voters: d, e, f")

	// From five to three: two voters stop at once.
	b.join("g", "h")
	b.stop("d", "e")
	b.says("3 of 3 voters are up: can tolerate 1 failure", "voters: f, g, h")

	// It grows again on a volume that was kept, and shrinks.
	b.join("d")
	b.stop("d")

	// A disk is lost, and the node comes back without it. Nobody takes its vote from the
	// living meanwhile.
	b.kill("f")
	b.says("2 of 3 voters are up: cannot tolerate a failure", "f has been unreachable for ")
	if err := b.cl.RemoveMember(testContext(t), "g"); err == nil || !strings.Contains(err.Error(), "f at ") {
		t.Errorf("remove a living voter while another is dead: %v, want a refusal that names f", err)
	}
	if err := os.RemoveAll(b.dirOf("f")); err != nil {
		t.Fatal(err)
	}
	b.join("f")
	b.says("3 of 3 voters are up: can tolerate 1 failure", "voters: f, g, h")
	if n := lost(); n > 0 {
		t.Errorf("%d of 100 holders lost their leases", n)
	}

	// All addresses are new at once, and at an old one is a node of another service.
	b.kill("f", "g", "h")
	old := b.peers["f"]
	for _, id := range []string{"f", "g", "h"} {
		b.peers[id] = loopback.Addr(t)
	}
	b.start("stranger", "--listen", old, "--cluster", strings.Replace(b.cluster, "#orders", "#bills", 1))
	b.join("f", "g", "h")
	cl, err := client.Dial(b.peers["g"])
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if r, err := cl.Get(testContext(t), "kept"); err != nil || r.Token != kept.Token {
		t.Errorf("after all the lease is %+v, %v; want token %d", r, err, kept.Token)
	}
	eventually(t, "the stranger serves a cluster of its own", func() bool {
		s, err := cl.Status(testContext(t), old)
		return err == nil && s.Leader == "stranger" && len(s.Members) == 1 && s.Leases == 0
	})
	if s, err := cl.Status(testContext(t), ""); err != nil || slices.ContainsFunc(s.Members, func(m client.Member) bool { return m.ID == "stranger" }) {
		t.Errorf("the service has members %+v, %v", s.Members, err)
	}
}

// losesAll has a majority of the voters lose their disks, in a cluster whose record is in a
// database. A person says so. Then the nodes go on, when nobody can believe in a lease of before
// (G1), and with larger tokens (G2).
func losesAll(t *testing.T, b *binaries) {
	t.Parallel()
	b.cluster = "sqlite:" + filepath.Join(b.dir, "app.db") + "#orders"
	b.join("a", "b", "c")
	b.says("3 of 3 voters are up")
	before, err := b.cl.Acquire(testContext(t), "job", "before", 15*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	b.kill("a", "b", "c")
	for _, id := range []string{"b", "c"} {
		if err := os.RemoveAll(b.dirOf(id)); err != nil {
			t.Fatal(err)
		}
	}
	b.run["a"] = b.start("a")
	b.says("1 of 3 voters is up: no quorum, so leases cannot be granted or renewed until 1 more voter is up", "a is waiting: ")
	s, err := b.cl.Status(testContext(t), b.peers["a"])
	if err != nil {
		t.Fatal(err)
	}
	gone := []string{"cluster", "gone", "--cluster", b.cluster}
	for _, m := range s.Members {
		if m.ID != "a" {
			gone = append(gone, m.ID+"/"+m.Server)
		}
	}
	eventually(t, "the command believes that the disks are lost", func() bool { return exec.Command(b.path, gone...).Run() == nil })
	b.ends(b.run["a"], 67, "permanently lost its majority")
	b.run["a"], b.run["b"] = b.start("a"), b.start("b") // as a supervisor does
	b.says("1 of 1 voters is up: nothing is granted for another ")
	after, err := b.cl.AcquireWait(testContext(t), "job", "after", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if before.Check() == nil || after.Token <= before.Token {
		t.Errorf("token %d after %d, of which the holder says %v", after.Token, before.Token, before.Check())
	}
}

// join starts nodes, and waits until they are in the cluster with everything.
func (b *binaries) join(ids ...string) {
	b.t.Helper()
	for _, id := range ids {
		if b.peers[id] == "" {
			b.peers[id] = loopback.Addr(b.t)
		}
		b.run[id] = b.start(id)
	}
	for _, id := range ids {
		eventually(b.t, "node "+id+" is in the cluster", func() bool {
			s, err := b.cl.Status(testContext(b.t), b.peers[id])
			return err == nil && s.Leader != "" && s.AppliedIndex > 0
		})
	}
}

// stop ends nodes in good order, all at once.
func (b *binaries) stop(ids ...string) {
	b.t.Helper()
	for _, id := range ids {
		if err := b.run[id].cmd.Process.Signal(syscall.SIGTERM); err != nil {
			b.t.Fatal(err)
		}
	}
	for _, id := range ids {
		b.ends(b.run[id], 0)
	}
}

// runJobs has so many jobs run under leases, by a client that was told one address. The function
// that it returns ends them, and says how many had lost theirs.
func runJobs(t testing.TB, addr string, jobs int) (end func() int) {
	t.Helper()
	cl, err := client.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	var begun, lost atomic.Int64
	ctx, stop := context.WithCancel(context.Background())
	for i := range jobs {
		running.Go(func() {
			err := lease.Run(ctx, cl, lease.Job{Name: fmt.Sprint("job ", i)}, func(job context.Context, _ lease.Grant) error {
				begun.Add(1)
				<-job.Done()
				return nil
			})
			if ctx.Err() == nil {
				t.Logf("job %d: %v", i, err)
				lost.Add(1)
			}
		})
	}
	end = sync.OnceValue(func() int {
		stop()
		running.Wait()
		cl.Close()
		return int(lost.Load())
	})
	t.Cleanup(func() { end() })
	eventually(t, "all jobs run", func() bool { return begun.Load() == int64(jobs) })
	return end
}
