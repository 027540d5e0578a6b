package run_test

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// historyOutcomes returns the outcomes in the history of a lease, separated by spaces.
func historyOutcomes(t *testing.T, addr, name string) string {
	t.Helper()
	var all []string
	for _, h := range clitest.Run(t, nil, "history", name, "--addr", addr, "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)["holdings"].([]any) {
		if outcome, ok := h.(map[string]any)["outcome"].(string); ok {
			all = append(all, outcome)
		}
	}
	return strings.Join(all, " ")
}

const cleanStopScript = `trap 'exit 0' TERM; echo ready; while :; do sleep 0.02; done`

func TestRun_RecordsTheOutcome(t *testing.T) {
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	job := func(args ...string) *clitest.Process {
		return startRun(t, append([]string{"job", "--addr", addr}, args...)...)
	}
	job("--", "true").WantExit(0)
	job("--", "false").WantExit(1)
	job("--max", "100ms", "--", "sleep", "1000").WantExit(cli.ExitMaxTimeExceeded)
	reloaded := job("--", "sh", "-c", `trap 'exit 0' HUP; echo ready; while :; do sleep 0.02; done`)
	reloaded.WantLine("ready")
	reloaded.Signal(syscall.SIGHUP)
	reloaded.WantExit(0)
	stopped := job("--", "sh", "-c", cleanStopScript)
	stopped.WantLine("ready")
	stopped.Signal(syscall.SIGTERM)
	stopped.WantExit(0)
	if got, want := historyOutcomes(t, addr, "job"), "succeeded failed failed succeeded interrupted"; got != want {
		t.Errorf("outcomes %q, want %q", got, want)
	}
	for view, want := range map[string]string{
		"history": `(?m)released +- +failed$`, "why": `The last run, by .*, was interrupted at 2`, "top": `(?m)^interrupted .* job `,
	} {
		if got := clitest.Run(t, nil, view, "job", "--addr", addr).Want(t, cli.ExitOK).Out; !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s:\n%swant %s", view, got, want)
		}
	}
}

func TestRun_UntilSuccess(t *testing.T) {
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	host := func(script string) *clitest.Process {
		return startRun(t, "nightly", "--addr", addr, "--once", "2025-12-24", "--until-success", "--", "sh", "-c", script)
	}
	host("exit 3").WantExit(3)
	deployed := host(cleanStopScript)
	deployed.WantLine("ready")
	standby := host("echo finished")
	clitest.WaitForWaiter(t, addr, "nightly", "")
	deployed.Signal(syscall.SIGTERM)
	deployed.WantExit(0)
	standby.WantLine("finished")
	standby.WantExit(0)
	host("exit 9").WantExit(0) // the slot has succeeded
	if got, want := historyOutcomes(t, addr, "nightly"), "failed interrupted succeeded"; got != want {
		t.Errorf("outcomes %q, want %q", got, want)
	}
	clitest.Run(t, nil, "run", "nightly", "--until-success", "--", "true").Want(t, cli.ExitUsage, "--once 24h")
}

// A run on a host whose clock is years ahead does not prevent the other hosts from running the current slot.
func TestRun_OnceAfterAFutureSlot(t *testing.T) {
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	host := func(slot string) *clitest.Process {
		return startRun(t, "nightly", "--addr", addr, "--once", slot, "--", "echo", "ran")
	}
	for _, slot := range []string{"2999-01-01", "24h"} {
		r := host(slot)
		r.WantLine("ran")
		r.WantExit(0)
	}
	again := host("2999-01-01")
	again.WantLine("")
	again.WantExit(0, "ahead of its time")
}
