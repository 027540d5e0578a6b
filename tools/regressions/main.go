// Command regressions compares the working tree with the latest release. It runs the same seeded scenarios on both, in
// virtual time, and fails if the working tree is significantly worse: over all scenarios, or in a single one. It has two suites:
//
//   - failover: lost leases, and outages that are over a second longer, under network faults (package test/cluster/internal/scenario);
//   - waiting: the requests served, and the longest wait of each replica and each worker, on a lock or permits (package
//     test/cluster/internal/waiting). It takes two to three minutes of CPU.
//
// The judge is a paired permutation test. Equal builds fail a suite at most 1% of the time.
// TestJudge_FailureRates simulates a rise in lost leases from 0 to 30% of the runs. The failover suite finds that 81% of
// the time if it affects one drawn scenario, and in all 100 trials if it affects three.
//
// Each call draws fresh scenarios, so that the code cannot be tuned to a fixed set. The command needs the git history.
// The last command replays one scenario:
//
//	go -C tools run ./regressions
//	go -C tools run ./regressions -only waiting
//	go -C tools run ./regressions -only waiting -seed 51 -runs 1 -v
//
// To read the log of a scenario:
//
//	go test ./test/cluster/internal/scenario -run TestRun_PrintsAResult -v -scenario.seed=51 -scenario.log
//	go test ./test/cluster/internal/waiting -run TestRun_PrintsAResult -v -waiting.seed=51 -waiting.log
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
)

var (
	only            = flag.String("only", "", "run only this suite: failover or waiting")
	firstSeed       = flag.Uint64("seed", 0, "seed of the first scenario; 0 draws one at random")
	scenarios       = flag.Int("runs", 0, fmt.Sprintf("number of scenarios; 0 means %d for failover and %d for waiting", failover.scenarios, waiting.scenarios))
	candidateCommit = flag.String("candidate", "", "commit to judge instead of the working tree")
	releaseCommit   = flag.String("release", "", "commit to compare with; empty means the latest in "+releasesFile)
	parallel        = flag.Int("parallel", runtime.GOMAXPROCS(0), "number of scenarios that run at a time")
	verbose         = flag.Bool("v", false, "print each scenario with its first results")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "regressions:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	suites := slices.DeleteFunc([]*suite{waiting, failover}, func(s *suite) bool { return *only != "" && *only != s.name })
	if len(suites) == 0 {
		return fmt.Errorf("-only is %q: want failover or waiting", *only)
	}
	if *scenarios < 0 || *parallel < 1 {
		return fmt.Errorf("-runs is %d and -parallel is %d: want at least 0 and at least 1", *scenarios, *parallel)
	}
	if *firstSeed == 0 {
		*firstSeed = 1 + rand.Uint64N(1e9)
	}
	if *releaseCommit == "" {
		latest, err := readLatestRelease()
		if err != nil {
			return err
		}
		*releaseCommit = latest
	}
	dir, err := os.MkdirTemp("", "regressions")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	candidate, err := checkOut(ctx, *candidateCommit, filepath.Join(dir, "candidate"))
	if err != nil {
		return err
	}
	release, err := checkOut(ctx, *releaseCommit, filepath.Join(dir, "release"))
	if err != nil {
		return err
	}
	var errs []error
	for _, s := range suites {
		errs = append(errs, runSuite(ctx, s, candidate, release, dir))
	}
	return errors.Join(errs...)
}

// runSuite prints the verdict of one suite, and returns an error if the candidate is worse. Its binaries go into dir.
func runSuite(ctx context.Context, s *suite, candidate, release *version, dir string) error {
	current, err := candidate.compile(ctx, s, filepath.Join(dir, s.name+"-candidate.test"))
	if err != nil {
		return err
	}
	released, err := release.compile(ctx, s, filepath.Join(dir, s.name+"-release.test"))
	if err != nil {
		return err
	}
	n := cmp.Or(*scenarios, s.scenarios)
	fmt.Printf("comparing %s with %s: -only %s -seed %d -runs %d\n", candidate.name, release.name, s.name, *firstSeed, n)
	v, err := experiment{suite: s, current: current.run, release: released.run, parallel: *parallel}.judge(ctx, *firstSeed, n)
	if err != nil {
		return err
	}
	if *verbose {
		for i, pairs := range v.screened {
			fmt.Printf("seed %d: %s%s\n", *firstSeed+uint64(i), pairs[0].current.Scenario, s.describePair(pairs[0]))
		}
	}
	fmt.Print(v)
	if v.failed() {
		return fmt.Errorf("%s is worse than on %s; to replay a scenario, add -only %[1]s -runs 1 -v and its -seed", s.name, release.name)
	}
	fmt.Println("no regression found in", s.name)
	return nil
}
