package commands_test

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// The demo runs every scenario, passes every check and leaves no files behind. Three of its checks have a time limit,
// which a slow machine may exceed. The test tolerates that kind of failure only, and then expects exit code 1.
func TestCommand_Demo(t *testing.T) {
	clitest.SkipIfShort(t, "runs the whole demo")
	t.Parallel()
	for range 2 { // a stall of the machine can also end the lease
		keptLease := runDemo(t)
		if keptLease {
			return
		}
	}
	t.Error("in both runs, the lease ended after one node lost its latest writes")
}

// runDemo runs and checks the demo, and reports whether the holder on Raft kept its lease through the data loss.
func runDemo(t *testing.T) (keptLease bool) {
	cmd := clitest.NewCmd(t, "demo", "--once", "--json")
	dir := t.TempDir()
	cmd.Env = append(cmd.Env, "TMPDIR="+dir)
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	runErr := cmd.Run()
	var verdict struct {
		Checks []struct {
			Promise, Evidence string
			Held              bool
		}
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &verdict); err != nil || verdict.Checks == nil {
		t.Fatalf("the demo printed no checks: %v\n%s\n%s", runErr, &errs, &out)
	}
	if !strings.Contains(out.String(), "write rejected by the resource, which has seen token ") {
		t.Errorf("the demo does not explain a rejected write:\n%s", &out)
	}
	var names []string
	wantCode, keptLease := cli.ExitOK, true
	for _, c := range verdict.Checks {
		names = append(names, c.Promise)
		if c.Held {
			continue
		}
		wantCode = cli.ExitFailed
		if c.Promise == "Raft loss" {
			keptLease = false
			t.Log(&out)
		} else if !isOnlyLate(c.Promise, c.Evidence) {
			t.Errorf("check %s failed: %s\n%s", c.Promise, c.Evidence, &out)
		}
	}
	if got, want := strings.Join(names, ", "), "G1, G2, G3, G4, G5, G7, SQL, Raft loss, SQL loss"; got != want {
		t.Errorf("checks %s, want %s\n%s", got, want, &out)
	}
	clitest.Result{Code: cmd.ProcessState.ExitCode(), Err: errs.String()}.Want(t, wantCode)
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	return keptLease
}

// isOnlyLate reports whether the evidence of a failed check shows that something happened too late, and that no
// takeover happened too early.
func isOnlyLate(check, evidence string) bool {
	const ttl, maxTakeover, maxDetection = 3 * time.Second, 6 * time.Second, time.Second
	var times []time.Duration
	for word := range strings.FieldsSeq(evidence) {
		if d, err := time.ParseDuration(strings.TrimSuffix(word, ",")); err == nil {
			times = append(times, d)
		}
	}
	switch {
	case check == "G3" && len(times) == 3: // one takeover for each scenario
		return slices.Min(times) >= ttl && slices.Max(times) >= maxTakeover
	case check == "G4" && len(times) == 1:
		return times[0] >= maxDetection
	case check == "SQL" && len(times) == 2: // the takeover and the detection
		return times[0] >= ttl && (times[0] >= maxTakeover || times[1] >= maxDetection) && strings.HasSuffix(evidence, "1 stale write rejected")
	}
	return false
}
