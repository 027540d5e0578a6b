// Command regressions compares failover with that of the latest release. It runs the same seeded network scenarios
// (package test/cluster/scenario) on the working tree and on the release, and fails if the working tree loses
// significantly more leases or has significantly longer outages: over all scenarios, or in a single one.
//
// Each call draws fresh scenarios, so that the code cannot be tuned to a fixed set. The command needs the git history.
//
//	go -C tools run ./regressions
//	go -C tools run ./regressions -seed 51 -runs 1
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

var (
	firstSeed     = flag.Uint64("seed", 0, "seed of the first scenario; 0 draws one at random")
	scenarios     = flag.Int("runs", 500, "number of scenarios")
	releaseCommit = flag.String("release", "f4c923de", "commit to compare with")
	parallel      = flag.Int("parallel", runtime.GOMAXPROCS(0), "number of scenarios that run at a time")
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
	if *scenarios < 1 || *parallel < 1 {
		return fmt.Errorf("-runs is %d and -parallel is %d: both must be at least 1", *scenarios, *parallel)
	}
	if *firstSeed == 0 {
		*firstSeed = 1 + rand.Uint64N(1e9)
	}
	dir, err := os.MkdirTemp("", "regressions")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	current, err := buildWorkingTree(ctx, dir)
	if err != nil {
		return err
	}
	release, err := buildRelease(ctx, dir, *releaseCommit)
	if err != nil {
		return err
	}
	fmt.Printf("comparing with %s: -seed %d -runs %d\n", release.name, *firstSeed, *scenarios)
	e := experiment{current: current.run, release: release.run, parallel: *parallel}
	v, err := e.judge(ctx, *firstSeed, *scenarios)
	if err != nil {
		return err
	}
	fmt.Print(v)
	if v.failed() {
		return fmt.Errorf("failover is worse than on %s", release.name)
	}
	fmt.Println("no regression found")
	return nil
}
