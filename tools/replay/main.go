// Command replay runs simulated clusters so that a seed does the same again, to
// the last event. The simulation alone repeats what is done to a cluster; which of
// two goroutines goes first, and what a select or a map chooses, is up to Go's
// scheduler. So this builds the tests on a runtime without chance, an overlay that
// changes nothing on disk, and runs every seed in a process of its own.
//
//	go -C tools run ./replay -seed 51 -runs 100
//	go -C tools run ./replay -seed 51 -twice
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
	"strings"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/tools/overlay"
)

var (
	seed   = flag.Uint64("seed", 1, "of the first run")
	runs   = flag.Uint64("runs", 1, "how many")
	twice  = flag.Bool("twice", false, "run each seed twice, and fail unless it does the same again")
	faults = flag.String("faults", "", "kinds of faults, as for -sim.faults")
)

func main() {
	flag.Parse()
	if err := replay(); err != nil {
		fmt.Fprintln(os.Stderr, "replay:", err)
		os.Exit(1)
	}
}

func replay() error {
	dir, err := os.MkdirTemp("", "replay")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	binary, err := build(dir)
	if err != nil {
		return err
	}
	began := time.Now()
	for s := *seed; s < *seed+*runs; s++ {
		first, err := run(binary, s)
		if err != nil {
			return err
		}
		fmt.Println(first)
		if *twice {
			if err := again(binary, s, first); err != nil {
				return err
			}
		}
	}
	fmt.Printf("%d seeds, nothing wrong, %v\n", *runs, time.Since(began).Round(time.Second))
	return nil
}

// again runs a seed once more, and a third time if that did something else: what
// the kernel does to threads is the one thing that is left to chance.
func again(binary string, seed uint64, first string) error {
	second, err := run(binary, seed)
	if err != nil || second == first {
		return err
	}
	third, err := run(binary, seed)
	if err != nil {
		return err
	}
	if third != first && third != second {
		return fmt.Errorf("seed %d does not do the same again:\n%s\n%s", seed, second, third)
	}
	fmt.Printf("seed %d did something else in one of three runs: %s\n", seed, second)
	return nil
}

// build returns the path of the tests, on a Go without chance.
func build(dir string) (string, error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("go env: %w", err)
	}
	ours, err := filepath.Abs("..") // of the tools
	if err != nil {
		return "", err
	}
	all := append(below(filepath.Join(strings.TrimSpace(string(root)), "src"), patches), below(ours, virtualHolders)...)
	binary, err := overlay.BuildTests(context.Background(), dir, "test/cluster", "", all)
	if err != nil {
		return "", fmt.Errorf("Go 1.26 without chance: %w", err)
	}
	return binary, nil
}

// virtualHolders leaves clients only the virtual time of day. Simulated nodes are given their clocks,
// but clients read the machine's, so on a busy machine a seed would do something else.
var virtualHolders = []overlay.Patch{{File: "internal/clock/holder.go", Old: "Boot: boottime(), ", New: ""}}

// below returns patches with the whole paths of their files.
func below(dir string, patches []overlay.Patch) (whole []overlay.Patch) {
	for _, p := range patches {
		p.File = filepath.Join(dir, p.File)
		whole = append(whole, p)
	}
	return whole
}

// runLimit is a hundred times what a seed takes.
const runLimit = 2 * time.Minute

var summary = regexp.MustCompile(`seed \d+: .*, fingerprint [0-9a-f]+`)

// run runs one seed, and returns what it did in one line.
func run(binary string, seed uint64) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), runLimit)
	defer cancel()
	// Neither where it is nor what its environment says may matter: both lie on the
	// heap before everything else.
	cmd := exec.CommandContext(ctx, "./"+filepath.Base(binary), "-test.run=^TestSimulation$", "-test.v",
		"-sim.watch=false", // a timer in real time would change who goes first
		"-sim.runs=1", fmt.Sprintf("-sim.seed=%d", seed), "-sim.faults="+*faults)
	cmd.Dir = filepath.Dir(binary)
	// Where nothing is preempted a loop keeps the test's own timer from running. The signal prints all stacks.
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }, 10*time.Second
	cmd.Env = []string{"GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=3GiB", "GOTRACEBACK=all", "GODEBUG=asyncpreemptoff=1,memprofilerate=0,profstackdepth=0"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("seed %d: %w\n%s", seed, err, out)
	}
	line := summary.Find(out)
	if line == nil {
		return "", errors.New("the test says nothing of what it did")
	}
	return string(line), nil
}
