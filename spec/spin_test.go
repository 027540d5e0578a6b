package spec

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	searchTimeout = 5 * time.Minute // time limit for one search, long enough for a busy machine
	memoryLimitMB = 1500            // memory limit for one search, in MB
	depthLimit    = 20000           // in steps; a longer path makes a search incomplete
)

const modelFile = "lease.pml"

// spinSearch describes one run of spin on the model.
type spinSearch struct {
	defines      []string // preprocessor definitions, such as -DTERMS=3
	findShortest bool     // search breadth-first, to find the shortest counterexample
}

// spinReport is the result of a search.
type spinReport struct {
	Complete  bool // every state was visited
	States    int
	Depth     int           // number of steps in the longest path
	Took      time.Duration // processor time, including compilation
	Violated  string        // the assertion that failed; "" if none did
	Trail     []string      // the events that lead to the violation, as text
	Unreached []string      // steps of the model's processes that were never taken
	Output    string
}

var (
	errorsLine           = regexp.MustCompile(`depth reached (\d+), errors: (\d+)`)
	statesLine           = regexp.MustCompile(`(\d+) states, stored`)
	violatedLine         = regexp.MustCompile(`pan:\d+: (.*)`)
	incompleteSearchLine = regexp.MustCompile(`Search not completed|max search depth too small|reached -DMEMLIM`)
	unreachedHeading     = regexp.MustCompile(`^unreached in (proctype \w+|init)`)
)

// run searches lease.pml. It fails t if spin or the compiler fails.
func (s spinSearch) run(t *testing.T) spinReport {
	t.Helper()
	dir := t.TempDir()
	parts, err := filepath.Glob("*.pml")
	if err != nil || len(parts) == 0 {
		t.Fatalf("%d parts of the model, %v", len(parts), err)
	}
	for _, part := range parts {
		text, err := os.ReadFile(part)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, part), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cc := []string{"gcc", "-O0", "-w", "-DSAFETY", "-DNOFAIR", "-DNOREDUCE", fmt.Sprintf("-DMEMLIM=%d", memoryLimitMB), "-o", "pan", "pan.c"}
	if s.findShortest {
		cc = append(cc, "-DBFS")
	}
	_, generateTime := runTool(t, dir, append(append([]string{"spin"}, s.defines...), "-a", modelFile)...)
	_, compileTime := runTool(t, dir, cc...)
	out, searchTime := runTool(t, dir, "./pan", fmt.Sprintf("-m%d", depthLimit), "-w22")
	r := parseReport(out)
	r.Took = generateTime + compileTime + searchTime
	if r.Violated != "" {
		out, _ := runTool(t, dir, append(append([]string{"spin"}, s.defines...), "-t", modelFile)...)
		r.Trail = parseTrail(out)
		r.Output += out
	}
	return r
}

// runTool runs a program in dir, and returns its output and its processor time, which does not depend on the machine's
// load.
func runTool(t *testing.T, dir string, args ...string) (string, time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), searchTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	// pan and spin -t also exit with an error when they find a violation.
	var exit *exec.ExitError
	if err != nil && (!errors.As(err, &exit) || ctx.Err() != nil || args[0] == "gcc" || bytes.Contains(out, []byte("syntax error"))) {
		t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
}

// parseReport parses the output of pan, the verifier that spin generates.
func parseReport(out string) spinReport {
	r := spinReport{Output: out}
	if m := errorsLine.FindStringSubmatch(out); m != nil {
		r.Depth, _ = strconv.Atoi(m[1])
		r.Complete = m[2] == "0" && !incompleteSearchLine.MatchString(out)
	}
	if m := statesLine.FindStringSubmatch(out); m != nil {
		r.States, _ = strconv.Atoi(m[1])
	}
	if m := violatedLine.FindStringSubmatch(out); m != nil {
		r.Violated = m[1]
	}
	section := ""
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		if m := unreachedHeading.FindStringSubmatch(line); m != nil {
			section = m[1]
		}
		if section != "" && section != "init" && strings.Contains(line, ", state ") && !strings.Contains(line, "-end-") {
			r.Unreached = append(r.Unreached, section+" "+line)
		}
	}
	return r
}

// parseTrail parses the output of spin -t, and returns the events after the initial state.
func parseTrail(out string) []string {
	var events []string
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "spin: warning") {
			continue // such as "the model is newer than the trail", caused by coarse file times
		}
		if strings.HasPrefix(line, "spin:") || strings.HasPrefix(line, "#processes") {
			break
		}
		if line == "---" {
			events = nil // the events so far only set up the initial state
			continue
		}
		events = append(events, line)
	}
	return events
}

// requireSpin skips the test if spin or gcc is missing. In CI it fails the test instead.
func requireSpin(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow: runs a model checker")
	}
	for _, name := range []string{"spin", "gcc"} {
		if _, err := exec.LookPath(name); err != nil {
			if os.Getenv("CI") == "" {
				t.Skipf("%v: install Debian's packages spin and gcc", err)
			}
			t.Fatal(err)
		}
	}
}
