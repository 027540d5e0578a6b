package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/raftlease/raftlease/test/bubble"
	"github.com/raftlease/raftlease/test/loopback"
)

// startThreeNodes starts a cluster of three processes and returns its addresses.
func startThreeNodes(t *testing.T) string {
	t.Helper()
	addrs := []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
	all := strings.Join(addrs, ",")
	for i, addr := range addrs {
		node := newProcess(t, "node", "--id", fmt.Sprint("n", i), "--dir", t.TempDir(), "--listen", addr, "--cluster", "founders:"+all)
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = node.Process.Kill()
			_ = node.Wait()
		})
	}
	runCLI(t, nil, "--addr", all, "--timeout", "1m", "ls").want(t, exitOK)
	return all
}

// lockingScript is the program of a shard. It locks a file, and all its descendants share the lock, including
// one that leaves the process group. None of them exits on SIGTERM.
const lockingScript = `cd "$1"; exec 9>"$RAFTLEASE_SHARD"
flock -n 9 || { echo "$2" >>overlaps; exit 1; }
echo "$RAFTLEASE_OWNER" >"owner-$2"
trap '' TERM
setsid sh -c '(exec sleep 1000) &' >/dev/null 2>&1
exec sleep 1000`

// shardCounts returns how many shards each replica is working on, in ascending order.
func shardCounts(t testing.TB, dir string, shards int) (counts []int) {
	t.Helper()
	locks, err := os.ReadFile("/proc/locks")
	if err != nil {
		t.Fatal(err)
	}
	byReplica := map[string]int{}
	for i := range shards {
		file, err := os.Stat(filepath.Join(dir, fmt.Sprint(i)))
		if err != nil || !strings.Contains(string(locks), fmt.Sprintf(":%d ", file.Sys().(*syscall.Stat_t).Ino)) {
			continue
		}
		owner, _ := os.ReadFile(filepath.Join(dir, fmt.Sprint("owner-", i))) // the file may not be written yet
		byReplica[filepath.Dir(string(owner))]++                             // without the random suffix of each lease
	}
	return slices.Sorted(maps.Values(byReplica))
}

// G1, G4: the shards are spread over the live replicas, and all of a shard's program has exited before the next
// one starts. This holds when a replica joins, is killed, is frozen, loses a guard or gets SIGTERM.
func TestRunShards_RebalancesWithoutOverlap(t *testing.T) {
	t.Parallel()
	const shards = 6
	addr, dir := startThreeNodes(t), t.TempDir()
	replica := func() *cliProcess {
		return startCLI(t, "run", "--shards", "orders", "--count", fmt.Sprint(shards), "--addr", addr, "--ttl", "4s", "--grace", "500ms",
			"--", "bash", "-c", lockingScript, "program", dir, "{shard}")
	}
	waitForCounts := func(want ...int) {
		t.Helper()
		for end := time.Now().Add(hangTimeout); ; <-time.After(20 * time.Millisecond) {
			got := shardCounts(t, dir, shards)
			if slices.Equal(got, want) {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("%v shards each, want %v", got, want)
			}
		}
	}
	a, b, c := replica(), replica(), replica()
	waitForCounts(2, 2, 2)
	c.signal(syscall.SIGKILL)
	c.wantExit(-int(syscall.SIGKILL))
	waitForCounts(3, 3)
	if err := syscall.Kill(childOf(t, b.cmd.Process.Pid), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	b.wantExit(exitLost, "killed")
	waitForCounts(6)
	d, e := replica(), replica()
	waitForCounts(2, 2, 2)
	if err := syscall.Kill(childOf(t, childOf(t, d.cmd.Process.Pid)), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	d.wantExit(exitLost, "killed")
	waitForCounts(3, 3)
	a.signal(syscall.SIGTERM)
	a.wantExit(exitOK)
	waitForCounts(6)
	e.signal(syscall.SIGTERM)
	e.wantExit(exitOK, "started with token", "interrupted")
	if got := shardCounts(t, dir, shards); got != nil {
		t.Errorf("shard programs are still running after all replicas exited: %v", got)
	}
	if both, err := os.ReadFile(filepath.Join(dir, "overlaps")); err == nil {
		t.Errorf("two programs ran at once for the shards: %q", both)
	}
}

// A program that exits is restarted on the same replica. If it keeps exiting, the replica gives up the shard.
func TestRunShards_RestartsExitedProgram(t *testing.T) {
	r := startCLI(t, "run", "--shards", "x", "--count", "1", "--addr", openSingleNode(t), "--", "sh", "-c", "echo $1; exit 3", "program", "shard={shard}")
	r.wantLine("shard=0")
	r.wantLine("shard=0")
	r.signal(syscall.SIGTERM)
	r.wantExit(exitOK, "shard 0: the program exited with code 3")

	synctest.Test(t, func(t *testing.T) {
		began, runs := time.Now(), 0
		_ = runWithRestarts(t.Context(), func() error {
			runs++
			if runs == 4 {
				time.Sleep(time.Hour)
			}
			return nil
		})
		if d := time.Since(began); runs != 9 || d != time.Hour+(1+2+4+1+2+4+8+16)*time.Second {
			t.Errorf("%d runs in %v", runs, d)
		}
	})
}

func TestRunShards_RejectsInvalidFlags(t *testing.T) {
	for want, args := range map[string][]string{
		"--shards NAME --count N":      {"--count", "3"},
		"--count is 0":                 {"--shards", "x"},
		"--count is 10001":             {"--shards", "x", "--count", "10001"},
		"--shards and --once":          {"--shards", "x", "--count", "3", "--once", "1h"},
		"then --, then the program: r": {"--shards", "x", "--count", "3", "name"},
	} {
		runCLI(t, nil, append(append([]string{"run"}, args...), "--", "true")...).want(t, exitUsage, want)
	}
}
