package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// runTool runs an external program. Its error includes the program's output.
func runTool(name string, args ...string) error {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// volume is a separate file system that can be frozen. Every write to it then blocks in the kernel, and the writer
// cannot even be killed.
type volume struct{ dir string }

// mountVolume creates and mounts a volume. It returns nil if this user or machine cannot mount file systems.
func mountVolume(t *testing.T) *volume {
	t.Helper()
	image, dir := filepath.Join(t.TempDir(), "image"), filepath.Join(t.TempDir(), "volume")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(image)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(64 << 20); err != nil {
		t.Fatal(err)
	}
	f.Close()
	for _, cmd := range [][]string{{"mkfs.ext4", "-q", image}, {"mount", "-o", "loop", image, dir}} {
		if err := runTool(cmd[0], cmd[1:]...); err != nil {
			t.Logf("no file system that can be frozen: %v", err)
			return nil
		}
	}
	v := &volume{dir}
	v.startWatchdog(t)
	t.Cleanup(func() {
		_ = v.setFrozen(false)
		eventually(t, "unmounted", func() bool { return runTool("umount", dir) == nil })
	})
	return v
}

// startWatchdog starts a process that thaws and unmounts the volume if the test is killed.
func (v *volume) startWatchdog(t *testing.T) {
	t.Helper()
	watchdog := exec.Command("sh", "-c", `sleep 180; fsfreeze -u "$1"; umount -l "$1"`, "sh", v.dir)
	watchdog.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := watchdog.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-watchdog.Process.Pid, syscall.SIGKILL)
		_ = watchdog.Wait()
	})
}

func (v *volume) setFrozen(frozen bool) error {
	if frozen {
		return runTool("fsfreeze", "-f", v.dir)
	}
	return runTool("fsfreeze", "-u", v.dir)
}

// injectSyncFault makes the sync calls of a running process fail or stall until undo is called. fault is in the
// syntax of strace's inject option. It returns an error if tracing is not allowed.
func injectSyncFault(t *testing.T, p *nodeProcess, fault string) (undo func(), err error) {
	t.Helper()
	cmd := exec.Command("strace", "-f", "-qq", "-o", "/dev/null", "-p", fmt.Sprint(p.PID()),
		"-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:"+fault)
	var errs strings.Builder
	cmd.Stderr = &errs
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = cmd.Wait()
	}()
	attached := func() bool {
		b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
		return !strings.Contains(string(b), "TracerPid:\t0\n")
	}
	for !attached() {
		select {
		case <-done:
			return nil, fmt.Errorf("strace: %s", strings.TrimSpace(errs.String()))
		case <-time.After(5 * time.Millisecond):
		}
	}
	return func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		// strace may wait forever for a process that exits at this moment. Killing strace also detaches it.
		defer time.AfterFunc(2*time.Second, func() { _ = cmd.Process.Kill() }).Stop()
		<-done
	}, nil
}

// checkLeaderDiskFault injects a disk fault into the leader, node a, under load. Another node must take over, and
// holders there must keep their leases. No acknowledged grant may be lost, even on node a (G5). If stops is true, that
// node must stop, and is restarted. Otherwise it must recover by itself.
func checkLeaderDiskFault(t *testing.T, c *processCluster, stops bool, fault func(*nodeProcess) (undo func())) {
	t.Helper()
	bad := c.running["a"]
	others := c.client("b", "c")
	makeLeader(t, others, "a")
	renewals := startRenewing(t, others, 15*time.Second, "held 1", "held 2")
	all := c.client()
	kept := map[string]lease.Grant{}
	keep := func() {
		g, err := all.Acquire(testContext(t), fmt.Sprint("kept ", len(kept)), "the test", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		kept[g.Name] = g
	}
	for range 20 {
		keep()
	}
	undo := fault(bad)
	began := time.Now()
	keep()
	first := time.Since(began)
	for range 20 {
		keep()
	}
	before := renewals.count()
	c.eventually("renewals", func() bool { return renewals.count() > before+3 })
	undo()
	if stops {
		c.eventually("the node with the bad disk has stopped", bad.Exited)
		delete(c.running, "a")
		c.startAll("a")
	}
	makeLeader(t, others, "a")
	records, err := c.client("a").List(testContext(t), "kept ")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range records {
		if g := kept[r.Name]; g.Token == r.Token && g.Owner == r.Owner {
			delete(kept, r.Name)
		}
	}
	if len(kept) > 0 {
		t.Errorf("G5: acknowledged and lost: %v", kept)
	}
	renewals.stop()
	t.Logf("the next grant took %v; %d renewals, the longest took %v", first.Round(time.Millisecond), renewals.renewalCount, renewals.longestRenewal.Round(time.Millisecond))
}

// Case 28: the disk of the leader hangs, and then works again.
func TestProcesses_DiskHangs(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	v := mountVolume(t)
	specs := map[string]nodeSpec{}
	if v != nil {
		specs["a"] = nodeSpec{Dir: filepath.Join(v.dir, "a")}
	}
	c := startCluster(t, specs, "a", "b", "c")
	checkLeaderDiskFault(t, c, false, func(p *nodeProcess) func() {
		if v != nil {
			if err := v.setFrozen(true); err != nil {
				t.Fatal(err)
			}
			return func() {
				if err := v.setFrozen(false); err != nil {
					t.Error(err)
				}
			}
		}
		undo, err := injectSyncFault(t, p, "delay_enter=30s")
		if err != nil {
			t.Skipf("neither a file system to freeze nor a process to trace; the simulation has disks that hang: %v", err)
		}
		return undo
	})
}

// Case 28: fsync fails. The data may or may not be on the disk, so the node must stop.
func TestProcesses_SyncFails(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	c := startCluster(t, nil, "a", "b", "c")
	checkLeaderDiskFault(t, c, true, func(p *nodeProcess) func() {
		undo, err := injectSyncFault(t, p, "error=EIO")
		if err != nil {
			t.Skipf("processes cannot be traced here; the simulation has disks that fail: %v", err)
		}
		return undo
	})
}

// Case 28: a follower's disk fails, and the first write to fail stores the term of a new leader. The Raft library
// panics if that write returns an error, but the node must stop without a panic.
func TestProcesses_SyncFailsAtALeaderChange(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	c := startCluster(t, nil, "a", "b", "c")
	others := c.client("a", "b")
	makeLeader(t, others, "a")
	bad := c.running["c"]
	undo, err := injectSyncFault(t, bad, "error=EIO")
	if err != nil {
		t.Skipf("processes cannot be traced here: %v", err)
	}
	makeLeader(t, others, "b")
	c.eventually("the node with the bad disk has stopped", bad.Exited)
	undo()
	if code := bad.Wait(); code != 0 && code != 1 {
		t.Errorf("exit status: got %d, want 0 or 1", code)
	}
	c.startAll("c")
}

// A leader whose flushes take 1.3 s delays every acquire, although the other nodes could form a majority without it. So
// it must transfer leadership.
func TestProcesses_LeaderWithASlowDiskHandsOver(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	c := startCluster(t, nil, "a", "b", "c")
	cl := c.client()
	makeLeader(t, cl, "a")
	undo, err := injectSyncFault(t, c.running["a"], "delay_enter=1300ms")
	if err != nil {
		t.Skipf("processes cannot be traced here: %v", err)
	}
	defer undo()
	began := time.Now()
	for i := 0; ; i++ {
		if _, err := cl.Acquire(testContext(t), fmt.Sprint("job ", i), "the test", time.Hour); err != nil {
			t.Fatal(err)
		}
		if s, err := cl.Status(testContext(t), c.peers["b"]); err == nil && s.Leader != "" && s.Leader != "a" {
			t.Logf("after %v and %d acquires %s leads", time.Since(began).Round(time.Millisecond), i+1, s.Leader)
			break
		}
		if time.Since(began) > waitLimit {
			t.Fatal("the node with the slow disk still leads")
		}
	}
	if c.running["a"].Exited() {
		t.Error("the node with the slow disk has stopped, want it to follow")
	}
}

// A pause of the whole machine must not be mistaken for the failure of a node's disk.
func TestProcesses_AllArePausedUnderWrites(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	c := startCluster(t, nil, "a", "b", "c")
	cl := c.client()
	ctx, stop := context.WithCancel(testContext(t))
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for i := range 8 {
		writers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				_, _ = cl.Acquire(ctx, fmt.Sprint("job ", i, " ", n), "the test", time.Hour)
			}
		})
	}
	for range 3 {
		for _, p := range c.running {
			p.Freeze()
		}
		<-time.After(5 * time.Second)
		for _, p := range c.running {
			p.Thaw()
		}
		if _, err := cl.Acquire(testContext(t), "afterwards", "the test", time.Hour); err != nil {
			t.Errorf("acquire after the pause: %v", err)
		}
	}
	for id, p := range c.running {
		if p.Exited() {
			t.Errorf("node %s has stopped after a pause", id)
		}
	}
}
