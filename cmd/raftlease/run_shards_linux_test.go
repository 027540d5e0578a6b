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
	"github.com/raftlease/raftlease/test/process"
)

// startThreeNodes starts a cluster of three processes and returns its addresses.
func startThreeNodes(t *testing.T) string {
	t.Helper()
	addrs := []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
	all := strings.Join(addrs, ",")
	for i, addr := range addrs {
		process.Start(t, newProcess(t, "node", "--id", fmt.Sprint("n", i), "--dir", t.TempDir(), "--listen", addr, "--cluster", "founders:"+all))
	}
	runCLI(t, nil, "--addr", all, "ls").want(t, exitOK)
	return all
}

// lockingScript is the program that each shard runs. It locks the shard's file, and records an overlap if the file is
// already locked. Its descendants share the lock, and one of them leaves the process group. None exits on SIGTERM.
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

// G1, G4: the shards are spread over the live replicas, and every process of a shard's program has exited before the
// shard starts elsewhere. This holds when a replica joins, gets SIGTERM, is killed, is frozen or loses a guard.
func TestRunShards_RebalancesWithoutOverlap(t *testing.T) {
	skipIfShort(t, "moves shards between several commands")
	t.Parallel()
	addr := startThreeNodes(t)
	withGrowingLimit(t, 4*time.Second, func(ttl time.Duration) error {
		s := &shardScenario{t: t, addr: addr, name: "orders-" + ttl.String(), dir: t.TempDir(), ttl: ttl}
		defer s.killAll()
		for _, step := range []func() error{
			func() error { return s.addReplicas(3).expectShardCounts(2, 2, 2) },
			func() error { return s.removeReplica(frontDepth, syscall.SIGTERM, exitOK, 3, 3) },
			func() error { return s.addReplicas(1).expectShardCounts(2, 2, 2) },
			func() error { return s.removeReplica(frontDepth, syscall.SIGKILL, -int(syscall.SIGKILL), 3, 3) },
			func() error { return s.removeReplica(keeperDepth, syscall.SIGSTOP, exitLost, 6) },
			func() error { return s.addReplicas(1).expectShardCounts(3, 3) },
			func() error { return s.removeReplica(guardDepth, syscall.SIGKILL, exitLost, 6) },
			func() error { return s.removeReplica(frontDepth, syscall.SIGTERM, exitOK) },
		} {
			if err := step(); err != nil {
				return err
			}
		}
		return nil
	})
}

// These constants select one process of a replica by its depth in the process tree. The test starts the front.
const (
	frontDepth = iota
	keeperDepth
	guardDepth
)

// shardScenario runs replicas that share six shards. Its methods return an error for a failure that a premature lease
// expiry could explain, so that the test can retry with a longer TTL.
type shardScenario struct {
	t               *testing.T
	addr, name, dir string
	ttl             time.Duration
	replicas        []*cliProcess
}

const scenarioShards = 6

// addReplicas starts n replicas.
func (s *shardScenario) addReplicas(n int) *shardScenario {
	for range n {
		s.replicas = append(s.replicas, startRun(s.t, "--shards", s.name, "--count", fmt.Sprint(scenarioShards), "--addr", s.addr,
			"--ttl", s.ttl.String(), "--grace", (s.ttl/8).String(), "--", "bash", "-c", lockingScript, "program", s.dir, "{shard}"))
	}
	return s
}

// expectShardCounts waits until the replicas have the given numbers of shards, and checks that no two programs ran for
// one shard at once.
func (s *shardScenario) expectShardCounts(counts ...int) error {
	exited := -1
	waitUntil(s.t, fmt.Sprint("the replicas have ", counts, " shards"), func() bool {
		exited = slices.IndexFunc(s.replicas, (*cliProcess).hasExited)
		return exited >= 0 || slices.Equal(shardCounts(s.t, s.dir, scenarioShards), counts)
	})
	if exited >= 0 {
		return fmt.Errorf("a replica exited: %s", s.replicas[exited].wait().want(s.t, exitLost, keeperKilledMessage).err)
	}
	overlaps, err := os.ReadFile(filepath.Join(s.dir, "overlaps"))
	if err != nil {
		return nil
	}
	err = fmt.Errorf("two programs ran at once for the shards %q", strings.Fields(string(overlaps)))
	// After an expiry, only the margin separates two programs, so a slow machine can cause an overlap. Without an
	// expiry, an overlap is a bug.
	if !strings.Contains(runCLI(s.t, nil, "history", "--addr", s.addr).want(s.t, exitOK).out, "expired") {
		s.t.Error(err)
	}
	return err
}

// removeReplica sends sig to the process at the given depth of the oldest replica, and checks that replica's exit code.
// It then waits until the remaining replicas have the given shard counts.
func (s *shardScenario) removeReplica(depth int, sig syscall.Signal, code int, counts ...int) error {
	r := s.replicas[0]
	pid := r.cmd.Process.Pid
	for i := 0; i < depth && pid != 0; i++ {
		pid = childOf(s.t, pid)
	}
	if err := signalPID(pid, sig); err != nil {
		return err
	}
	s.replicas = s.replicas[1:]
	stderr := map[int][]string{exitOK: {"started with token", "interrupted"}, exitLost: {keeperKilledMessage}}[code]
	if err := r.wait().checkExit(code, stderr...); err != nil {
		return err
	}
	if len(s.replicas) == 0 && shardCounts(s.t, s.dir, scenarioShards) != nil {
		s.t.Error("shard programs are still running after all replicas exited")
	}
	return s.expectShardCounts(counts...)
}

func (s *shardScenario) killAll() {
	for _, r := range s.replicas {
		_ = r.cmd.Process.Kill() // fails only if it has exited
		r.wait()
	}
}

// A program that exits is restarted on the same replica. If it keeps exiting, the replica gives up the shard.
func TestRunShards_RestartsExitedProgram(t *testing.T) {
	skipIfShort(t, "waits for the restart delay")
	addr := openSingleNode(t)
	r := startRun(t, "--shards", "x", "--count", "1", "--addr", addr, "--", "sh", "-c", "echo $1; exit 3", "program", "shard={shard}")
	r.wantLine("shard=0")
	r.wantLine("shard=0")
	awaitJobs(t, []string{"--addr", addr}, "the program exited with code 3", "show", "x")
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

func TestRunShards_PauseStopsThePrograms(t *testing.T) {
	skipIfShort(t, "waits twice for the shard to be assigned")
	t.Parallel()
	storeFlags := []string{"--addr", openSingleNode(t)}
	r := startRun(t, slices.Concat([]string{"--shards", "orders", "--count", "1"}, storeFlags, []string{"--", "sh", "-c", "echo $$; exec sleep 1000"})...)
	program := r.readPID()
	awaitJobs(t, storeFlags, `"state": "running"`, "-o", "json")
	runJobsCommand(t, storeFlags, "pause", "orders").want(t, exitOK)
	r.awaitStderr("orders is paused")
	if isAlive(program) {
		t.Error("the program runs during the pause")
	}
	runJobsCommand(t, storeFlags, "resume", "orders").want(t, exitOK)
	r.readPID()
	r.signal(syscall.SIGTERM)
	r.wantExit(exitOK, "shard 0: stopped: the job is paused")
}

// Rules that cover exactly the leases of the shards and their hosts are enough.
func TestRunShards_NeedsNoRightToTheJobRecord(t *testing.T) {
	skipIfShort(t, "starts a node as a process")
	t.Parallel()
	secret, addr := writeTempFile(t, "secret", runCLI(t, nil, "secret").want(t, exitOK).out, 0o600), loopback.Addr(t)
	rules := writeTempFile(t, "rules", "worker hold orders/shard\nworker hold orders/replica\n", 0o600)
	node := startCLI(t, "node", "--id", "a", "--dir", filepath.Join(t.TempDir(), "a"), "--listen", addr, "--cluster", "alone", "--secret-file", secret, "--rules", rules)
	worker := writeTempFile(t, "worker", runCLI(t, nil, "secret", "--secret-file", secret, "--client", "worker").want(t, exitOK).out, 0o600)
	r := startRun(t, "--shards", "orders", "--count", "1", "--addr", addr, "--secret-file", worker, "--", "sh", "-c", "echo begins; exec sleep 1000")
	r.wantLine("begins")
	r.awaitStderr(`access rules allow to read "orders/.job"`)
	for _, p := range []*cliProcess{r, node} {
		p.signal(syscall.SIGTERM)
		p.wantExit(exitOK)
	}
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
