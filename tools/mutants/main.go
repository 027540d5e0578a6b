// Command mutants tests the tests. It removes each rule of spec/protocol.md from the code in
// turn, and requires that a simulation or a test fails. If none does, the rule is either
// unnecessary or untested. The patches match exact source text, which "go -C tools test ./mutants" checks.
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

const ruleTimeout = time.Hour // for the tests of one rule

var (
	onlyRule = flag.Int("rule", 0, "remove only this rule")
	runs     = flag.Int("runs", 400, "simulated clusters, from seed 1 on, after which a missing rule counts as unnoticed")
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
	workers := make(chan struct{}, runtime.GOMAXPROCS(0))
	for _, m := range mutants {
		if *onlyRule != 0 && *onlyRule != m.rule {
			continue
		}
		tried++
		workers <- struct{}{}
		work.Go(func() {
			defer func() { <-workers }()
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
		return fmt.Errorf("no rule %d can be removed: see tools/mutants/rules.go", *onlyRule)
	}
	return errors.Join(errs...)
}

// tester runs tests on the mutated and on the intact code.
type tester struct {
	dir    string
	intact func() (string, error) // the binary of the simulation with all rules
}

// try returns the test or seed that detects m. A seed does not count if it also fails on the intact code.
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
		return "", survivorError(out, err)
	}
	seed, violation, err := firstViolation(*runs, func(from, runs int) (string, error) { return simulate(ctx, m, binary, from, runs) })
	if err != nil {
		return "", err
	}
	intact, err := t.intact()
	if err != nil {
		return "", err
	}
	out, err := simulate(ctx, m, intact, seed, 1)
	if err != nil {
		return "", survivorError(out, err)
	}
	if failureLine.MatchString(out) {
		return "", fmt.Errorf("seed %d fails with the rule, too, so fix that first:\n%s", seed, out)
	}
	return fmt.Sprintf("seed %d: %s", seed, violation), nil
}

// firstViolation returns the first seed up to last for which the simulation finds a violation of safety. Other
// failures also end the simulation, but the search continues after them: a linearizability check can time out, and
// a mutant's own delays can break the availability bound.
func firstViolation(last int, simulate func(from, runs int) (string, error)) (seed int, violation string, err error) {
	var out string
	for seed < last {
		out, err = simulate(seed+1, last-seed)
		failures := failureLine.FindAllStringSubmatch(out, -1)
		if err != nil || failures == nil {
			break
		}
		for _, f := range failures {
			seed, err = strconv.Atoi(f[1])
			if err != nil || safetyViolation.MatchString(f[2]) {
				return seed, f[2], err
			}
		}
	}
	return 0, "", survivorError(out, err)
}

// failureLine matches the line that the simulation prints for a failed run.
var failureLine = regexp.MustCompile(`seed (\d+): .* operations: (.*)`)

// safetyViolation matches the failures that show two holders or permits, a wrong token or a wrong response.
var safetyViolation = regexp.MustCompile(`^G[1-46]: |: no order of them explains the result`)

func survivorError(out string, err error) error {
	if err != nil {
		return fmt.Errorf("the tests did not finish: %w\n%s", err, out)
	}
	return fmt.Errorf("no test and no oracle noticed that it is missing:\n%s", out)
}

// build returns the test binary of m's package without m's rule.
func build(ctx context.Context, dir string, m mutant) (string, error) {
	dir = filepath.Join(dir, fmt.Sprint(m.rule))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", err
	}
	root, err := filepath.Abs("..") // the working directory is tools/
	if err != nil {
		return "", err
	}
	return overlay.BuildTests(ctx, dir, m.testPackage(), root, m.patches)
}

func simulate(ctx context.Context, m mutant, binary string, seed, runs int) (string, error) {
	return test(ctx, m, binary, "-test.run=^TestSimulation$", fmt.Sprint("-sim.seed=", seed), fmt.Sprint("-sim.runs=", runs), "-sim.faults="+m.faults)
}

// test runs the binary and returns its output. A failing test is not an error.
func test(ctx context.Context, m mutant, binary string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, ruleTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, append(args, "-test.timeout=0")...)
	cmd.Env = append(cmd.Environ(), "RAFTLEASE_TEST_TIMING=strict") // some rules only prevent elections
	cmd.Dir = filepath.Join("..", m.testPackage())
	out, err := cmd.CombinedOutput()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && ctx.Err() == nil {
		err = nil
	}
	return string(out), err
}
