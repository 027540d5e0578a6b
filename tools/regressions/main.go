// Command regressions compares failover with that of the released commits. It runs the same seeded network scenarios
// (package test/cluster/scenario) on the working tree and on each release. It lists every scenario in which the working
// tree loses a lease that a release keeps, or needs over a second more to serve again.
//
// The command fails if it lists a scenario for the latest release that is not an accepted trade-off. For earlier
// releases it only lists the differences. docs/design/failover.md describes both.
//
// Timers are random, so a scenario that looks worse is repeated, and the medians decide. The command needs the git
// history.
//
//	go -C tools run ./regressions -runs 500
//	go -C tools run ./regressions -seed 51 -runs 1
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

var (
	firstSeed = flag.Uint64("seed", 1, "seed of the first scenario")
	runs      = flag.Uint64("runs", 500, "number of scenarios")
	releases  = flag.String("releases", "fafea46,16d2c6d", "comma-separated commits to compare with, the latest first")
	cacheDir  = flag.String("cache", "", "directory that keeps the results of the releases between calls")
)

// acceptedSeeds holds, by release, the scenarios that are known to be worse than on that release.
var acceptedSeeds = map[string][]uint64{"fafea46": {224, 409}}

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
	dir, err := os.MkdirTemp("", "regressions")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	current, err := buildWorkingTree(ctx, dir)
	if err != nil {
		return err
	}
	var verdict error
	for i, name := range strings.Split(*releases, ",") {
		release, err := buildRelease(ctx, dir, name, *cacheDir)
		if err != nil {
			return err
		}
		total, err := compareAll(ctx, current, release)
		if err != nil {
			return err
		}
		fmt.Printf("against %s: %v\n", name, total)
		unexpected := slices.DeleteFunc(total.worseSeeds, func(seed uint64) bool { return slices.Contains(acceptedSeeds[name], seed) })
		if i == 0 && len(unexpected) > 0 {
			verdict = fmt.Errorf("the scenarios %v are worse than on %s: fix them, or document the trade-off and add them to acceptedSeeds", unexpected, name)
		}
	}
	return verdict
}

// compareAll compares two builds in all scenarios, as many at a time as there are processors.
func compareAll(ctx context.Context, current, release *build) (summary, error) {
	var (
		workers sync.WaitGroup
		started atomic.Uint64
		mu      sync.Mutex
		total   summary
		errs    []error
	)
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for n := started.Add(1); n <= *runs && ctx.Err() == nil; n = started.Add(1) {
				seed := *firstSeed + n - 1
				c, err := compare(func(i int) (result, error) { return current.run(ctx, seed, i) },
					func(i int) (result, error) { return release.run(ctx, seed, i) })
				mu.Lock()
				if err != nil {
					errs = append(errs, err)
				} else {
					total.add(seed, c)
				}
				if c.regression != "" {
					fmt.Printf("seed %d, against %s: %s\n\t%s\n", seed, release.name, c.regression, c.current.Scenario)
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return total, errors.Join(append(errs, ctx.Err())...)
}
