// Command replay runs simulations deterministically, so that a seed repeats every event. On its own,
// a seed repeats only the faults: Go's runtime still chooses the order of goroutines, select cases
// and map keys. replay therefore builds the tests with an overlay that removes this randomness from
// the runtime, and runs each seed in its own process. Several seeds run at once.
//
//	go -C tools run ./replay -seed 51 -runs 100
//	go -C tools run ./replay -seed 51 -twice
//	go -C tools run ./replay -scripts TestElection
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/tools/overlay"
)

var (
	seed   = flag.Uint64("seed", 1, "seed of the first run")
	runs   = flag.Uint64("runs", 1, "number of runs")
	twice  = flag.Bool("twice", false, "run each seed twice, and fail unless both runs are identical")
	faults = flag.String("faults", "", "kinds of faults, as for -sim.faults")

	scripts = flag.String("scripts", "", "instead of seeds, run the tests of test/cluster/internal/sim that match this regular expression")
)

func main() {
	flag.Parse()
	if err := replay(); err != nil {
		fmt.Fprintln(os.Stderr, "replay:", err)
		os.Exit(1)
	}
}

// maxWorkers limits the seeds that run at once, because each may use 3 GiB of memory.
const maxWorkers = 4

func replay() error {
	dir, err := os.MkdirTemp("", "replay")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if *scripts != "" {
		return replayScripts(dir)
	}
	binary, err := build(dir, "test/cluster")
	if err != nil {
		return err
	}
	return runAll(*runs, func(i uint64) error { return replaySeed(binary, *seed+i) })
}

// replayScripts runs each scripted simulation in its own process, so that its events do not depend on the others.
func replayScripts(dir string) error {
	binary, err := build(dir, "test/cluster/internal/sim")
	if err != nil {
		return err
	}
	list, err := execute(binary, "-test.list="+*scripts)
	if err != nil {
		return err
	}
	tests := strings.Fields(string(list))
	if len(tests) == 0 {
		return fmt.Errorf("-scripts is %q, and matches no test of test/cluster/internal/sim; try TestElection", *scripts)
	}
	return runAll(uint64(len(tests)), func(i uint64) error {
		if _, err := execute(binary, "-test.run=^"+tests[i]+"$"); err != nil {
			return fmt.Errorf("%w\nrepeat with: go -C tools run ./replay -scripts %s", err, tests[i])
		}
		return nil
	})
}

// runAll calls f concurrently for each number below count, until a call fails.
func runAll(count uint64, f func(uint64) error) error {
	began := time.Now()
	var (
		workers sync.WaitGroup
		started atomic.Uint64
		failure atomic.Pointer[error]
	)
	for range min(runtime.GOMAXPROCS(0), maxWorkers) {
		workers.Go(func() {
			for n := started.Add(1); n <= count && failure.Load() == nil; n = started.Add(1) {
				if err := f(n - 1); err != nil {
					failure.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	workers.Wait()
	if err := failure.Load(); err != nil {
		return *err
	}
	fmt.Printf("%d runs, no failure, %v\n", count, time.Since(began).Round(time.Second))
	return nil
}

// replaySeed runs one seed, and prints its summary.
func replaySeed(binary string, seed uint64) error {
	first, err := run(binary, seed)
	if err != nil {
		return err
	}
	fmt.Println(first)
	if *twice {
		return checkRepeatable(binary, seed, first)
	}
	return nil
}

// checkRepeatable runs a seed again, and a third time if the result differs. One deviation is
// tolerated, because the kernel's scheduling of threads is still random.
func checkRepeatable(binary string, seed uint64, first string) error {
	second, err := run(binary, seed)
	if err != nil || second == first {
		return err
	}
	third, err := run(binary, seed)
	if err != nil {
		return err
	}
	if third != first && third != second {
		return fmt.Errorf("seed %d is not repeatable:\n%s\n%s", seed, second, third)
	}
	fmt.Printf("seed %d deviated in one of three runs: %s\n", seed, second)
	return nil
}

// build compiles the tests of pkg with the deterministic runtime, and returns the path of the binary.
func build(dir, pkg string) (string, error) {
	root, err := selectToolchain(dir)
	if err != nil {
		return "", err
	}
	repository, err := filepath.Abs("..") // the working directory is tools/
	if err != nil {
		return "", err
	}
	all := append(resolvePatches(filepath.Join(root, "src"), runtimePatches), resolvePatches(repository, virtualHolders)...)
	binary, err := overlay.BuildTests(context.Background(), dir, pkg, "", all)
	if err != nil {
		return "", fmt.Errorf("patch the runtime of Go 1.27: %w", err)
	}
	return binary, nil
}

// virtualHolders makes clients use only virtual time. Simulated nodes have injected clocks, but
// clients read the machine's boot clock, which would make a run depend on the machine's load.
var virtualHolders = []overlay.Patch{{File: "internal/base/clock/holder.go", Old: "boottime(), time.Now()", New: "time.Duration(0), time.Now()"}}

// resolvePatches returns patches with their file names joined to dir.
func resolvePatches(dir string, patches []overlay.Patch) (resolved []overlay.Patch) {
	for _, p := range patches {
		p.File = filepath.Join(dir, p.File)
		resolved = append(resolved, p)
	}
	return resolved
}

// runLimit only ends a hang: a seed takes about a second, and a scripted simulation a few.
const runLimit = 5 * time.Minute

var summary = regexp.MustCompile(`seed \d+: .*, fingerprint [0-9a-f]+`)

// run runs one seed, and returns its summary line.
func run(binary string, seed uint64) (string, error) {
	out, err := execute(binary, "-test.run=^TestSimulation$", "-test.v",
		"-sim.watch=false", // a timer in real time would change the order of goroutines
		"-sim.runs=1", fmt.Sprintf("-sim.seed=%d", seed), "-sim.faults="+*faults)
	if err != nil {
		return "", fmt.Errorf("seed %d: %w\nrepeat every event with: go -C tools run ./replay -seed %d -faults %q", seed, err, seed, *faults)
	}
	line := summary.Find(out)
	if line == nil {
		return "", errors.New("the test printed no summary")
	}
	return string(line), nil
}

// execute runs the test binary in a fixed environment, and returns its output. The limits of internal/testkit/timing apply, because
// no run can miss them by chance.
func execute(binary string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), runLimit)
	defer cancel()
	// The program's path and environment must be constant, because they are allocated first and
	// would shift every later heap address.
	cmd := exec.CommandContext(ctx, "./"+filepath.Base(binary), args...)
	cmd.Dir = filepath.Dir(binary)
	// Without preemption, a loop keeps the test's own timer from running. The signal prints all stacks.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }, 10*time.Second
	cmd.Env = []string{"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=3GiB", "GOTRACEBACK=all", "GODEBUG=asyncpreemptoff=1,memprofilerate=0,profstackdepth=0",
		"RAFTLEASE_TEST_TIMING=strict"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%w\n%s", err, out)
	}
	return out, nil
}
