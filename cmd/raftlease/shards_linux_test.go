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

// threeNodes starts a cluster of three processes and returns its addresses.
func threeNodes(t *testing.T) string {
	t.Helper()
	addrs := []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
	all := strings.Join(addrs, ",")
	for i, addr := range addrs {
		node := start(t, "node", "--id", fmt.Sprint("n", i), "--dir", t.TempDir(), "--listen", addr, "--cluster", "founders:"+all)
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			_ = node.Process.Kill()
			_ = node.Wait()
		})
	}
	command(t, nil, "--addr", all, "--timeout", "1m", "ls").want(t, exitDone)
	return all
}

// locked is the program of a shard. It locks a file, as does all that it has started,
// also what leaves its group; none of them stops on TERM.
const locked = `cd "$1"; exec 9>"$RAFTLEASE_SHARD"
flock -n 9 || { echo "$2" >>overlaps; exit 1; }
echo "$RAFTLEASE_OWNER" >"owner-$2"
trap '' TERM
setsid sh -c '(exec sleep 1000) &' >/dev/null 2>&1
exec sleep 1000`

// workers returns how many shards each owner works on, in order.
func workers(t testing.TB, dir string, shards int) (counts []int) {
	t.Helper()
	locks, err := os.ReadFile("/proc/locks")
	if err != nil {
		t.Fatal(err)
	}
	of := map[string]int{}
	for i := range shards {
		file, err := os.Stat(filepath.Join(dir, fmt.Sprint(i)))
		if err != nil || !strings.Contains(string(locks), fmt.Sprintf(":%d ", file.Sys().(*syscall.Stat_t).Ino)) {
			continue
		}
		owner, _ := os.ReadFile(filepath.Join(dir, fmt.Sprint("owner-", i))) // it may be on its way
		of[filepath.Dir(string(owner))]++                                    // each lease has an end of its own
	}
	return slices.Sorted(maps.Values(of))
}

// G1, G4: shards are spread over the replicas that are there, and nothing of a shard's
// program is left when the next one begins: not when a replica joins, is killed, is
// stopped, loses a guard or is told to end.
func TestRun_Shards(t *testing.T) {
	t.Parallel()
	const shards = 6
	addr, dir := threeNodes(t), t.TempDir()
	replica := func() *ran {
		return background(t, "run", "--shards", "orders", "--count", fmt.Sprint(shards), "--addr", addr, "--ttl", "4s", "--grace", "500ms",
			"--", "bash", "-c", locked, "program", dir, "{shard}")
	}
	become := func(want ...int) {
		t.Helper()
		for end := time.Now().Add(patience); ; <-time.After(20 * time.Millisecond) {
			got := workers(t, dir, shards)
			if slices.Equal(got, want) {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("%v shards each, want %v", got, want)
			}
		}
	}
	a, b, c := replica(), replica(), replica()
	become(2, 2, 2)
	c.signal(syscall.SIGKILL)
	c.ends(-int(syscall.SIGKILL))
	become(3, 3)
	if err := syscall.Kill(keeperOf(t, b.cmd.Process.Pid), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	b.ends(exitLost, "killed")
	become(6)
	d, e := replica(), replica()
	become(2, 2, 2)
	if err := syscall.Kill(keeperOf(t, keeperOf(t, d.cmd.Process.Pid)), syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	d.ends(exitLost, "killed")
	become(3, 3)
	a.signal(syscall.SIGTERM)
	a.ends(exitDone)
	become(6)
	e.signal(syscall.SIGTERM)
	e.ends(exitDone, "started with token", "interrupted")
	if got := workers(t, dir, shards); got != nil {
		t.Errorf("%v shards are worked on by nobody", got)
	}
	if both, err := os.ReadFile(filepath.Join(dir, "overlaps")); err == nil {
		t.Errorf("programs began beside others of the same shards: %q", both)
	}
}

// A program that ends by itself begins again where it was. One that cannot stay goes to
// another replica.
func TestRun_ShardsBeginAgain(t *testing.T) {
	r := background(t, "run", "--shards", "x", "--count", "1", "--addr", oneNode(t), "--", "sh", "-c", "echo $1; exit 3", "program", "shard={shard}")
	r.says("shard=0")
	r.says("shard=0")
	r.signal(syscall.SIGTERM)
	r.ends(exitDone, "shard 0: the program exited with code 3")

	synctest.Test(t, func(t *testing.T) {
		began, runs := time.Now(), 0
		_ = again(t.Context(), func() error {
			if runs++; runs == 4 {
				time.Sleep(time.Hour)
			}
			return nil
		})
		if d := time.Since(began); runs != 9 || d != time.Hour+(1+2+4+1+2+4+8+16)*time.Second {
			t.Errorf("%d runs in %v", runs, d)
		}
	})
}

func TestRun_ShardsRefuses(t *testing.T) {
	for want, args := range map[string][]string{
		"--shards NAME --count N":      {"--count", "3"},
		"--count is 0":                 {"--shards", "x"},
		"--count is 10001":             {"--shards", "x", "--count", "10001"},
		"--shards and --once":          {"--shards", "x", "--count", "3", "--once", "1h"},
		"then --, then the program: r": {"--shards", "x", "--count", "3", "name"},
	} {
		command(t, nil, append(append([]string{"run"}, args...), "--", "true")...).want(t, exitUsage, want)
	}
}
