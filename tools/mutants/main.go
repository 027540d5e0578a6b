// Command mutants tests the tests: it leaves out one rule of docs/DESIGN.md,
// section 8, after another, and demands that simulated clusters or a test notice. A
// rule that nobody misses is either not needed or not tested.
//
//	go -C tools run ./mutants
//	go -C tools run ./mutants -rule 13 -runs 1000
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/tools/overlay"
)

const limit = time.Hour // for the tests of one rule

var (
	only = flag.Int("rule", 0, "leave out this rule alone")
	runs = flag.Int("runs", 400, "simulated clusters, from seed 1 on, after which a missing rule counts as unnoticed")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

// run tries the mutants, as many at a time as there are processors.
func run(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	t := tester{dir: dir, intact: sync.OnceValues(func() (string, error) { return build(ctx, dir, mutant{}) })}
	var work sync.WaitGroup
	var mu sync.Mutex
	var errs []error
	tried := 0
	slots := make(chan struct{}, runtime.GOMAXPROCS(0))
	for _, m := range mutants {
		if *only != 0 && *only != m.rule {
			continue
		}
		tried++
		slots <- struct{}{}
		work.Go(func() {
			defer func() { <-slots }()
			began := time.Now()
			verdict, err := t.try(ctx, m)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				errs = append(errs, fmt.Errorf("rule %d: %w", m.rule, err))
				return
			}
			fmt.Printf("rule %d: %s (%v)\n", m.rule, verdict, time.Since(began).Round(time.Second))
		})
	}
	work.Wait()
	if tried == 0 {
		return fmt.Errorf("no rule %d can be left out: see tools/mutants/rules.go", *only)
	}
	return errors.Join(errs...)
}

// tester runs tests without a rule, and with it.
type tester struct {
	dir    string
	intact func() (string, error) // the binary of the simulation with all rules
}

// try returns what noticed that the rule of m is missing. That does not count if the
// same fails with the rule.
func (t tester) try(ctx context.Context, m mutant) (string, error) {
	binary, err := build(ctx, t.dir, m)
	if err != nil {
		return "", err
	}
	if m.test != "" {
		out, err := test(ctx, m, binary, "-test.run=^"+m.test+"$")
		if err == nil && strings.Contains(out, "--- FAIL: "+m.test) && !strings.Contains(out, "\npanic: ") {
			return m.test, nil
		}
		return "", unnoticed(out, err)
	}
	seed, objection, err := firstObjection(*runs, func(from, runs int) (string, error) { return simulate(ctx, m, binary, from, runs) })
	if err != nil {
		return "", err
	}
	intact, err := t.intact()
	if err != nil {
		return "", err
	}
	out, err := simulate(ctx, m, intact, seed, 1)
	if err != nil {
		return "", unnoticed(out, err)
	}
	if failure.MatchString(out) {
		return "", fmt.Errorf("seed %d fails with the rule, too, so mend that first:\n%s", seed, out)
	}
	return fmt.Sprintf("seed %d: %s", seed, objection), nil
}

// firstObjection returns the first seed up to last at which an oracle objects. A history that is
// undecided ends the simulation too, but shows nothing: it goes on with the next seed.
func firstObjection(last int, simulate func(from, runs int) (string, error)) (seed int, objection string, err error) {
	var out string
	for seed < last {
		out, err = simulate(seed+1, last-seed)
		failures := failure.FindAllStringSubmatch(out, -1)
		if err != nil || failures == nil {
			break
		}
		for _, f := range failures {
			if seed, err = strconv.Atoi(f[1]); err != nil || !strings.Contains(f[2], ": undecided after ") {
				return seed, f[2], err
			}
		}
	}
	return 0, "", unnoticed(out, err)
}

// failure is what an oracle of the simulation says of a run that fails.
var failure = regexp.MustCompile(`seed (\d+): .* operations: (.*)`)

func unnoticed(out string, err error) error {
	if err != nil {
		return fmt.Errorf("the tests did not come to an end: %w\n%s", err, out)
	}
	return fmt.Errorf("no test and no oracle noticed that it is missing:\n%s", out)
}

// build returns the test binary of m's room without m's rule.
func build(ctx context.Context, dir string, m mutant) (string, error) {
	dir = filepath.Join(dir, fmt.Sprint(m.rule))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	root, err := filepath.Abs("..") // of the tools
	if err != nil {
		return "", err
	}
	return overlay.BuildTests(ctx, dir, m.where(), root, m.patches)
}

func simulate(ctx context.Context, m mutant, binary string, seed, runs int) (string, error) {
	return test(ctx, m, binary, "-test.run=^TestSimulation$", fmt.Sprint("-sim.seed=", seed), fmt.Sprint("-sim.runs=", runs), "-sim.faults="+m.faults)
}

// test returns what the tests print. That they fail is no error.
func test(ctx context.Context, m mutant, binary string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, append(args, "-test.timeout=0")...)
	cmd.Dir = filepath.Join("..", m.where())
	out, err := cmd.CombinedOutput()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && ctx.Err() == nil {
		err = nil
	}
	return string(out), err
}
