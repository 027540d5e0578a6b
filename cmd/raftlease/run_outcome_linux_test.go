package main

import (
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// historyOutcomes returns the outcomes in the history of a lease, separated by spaces.
func historyOutcomes(t *testing.T, addr, name string) string {
	t.Helper()
	var all []string
	for _, h := range runCLI(t, nil, "history", name, "--addr", addr, "-o", "json").want(t, exitOK).parseJSON(t)["holdings"].([]any) {
		if outcome, ok := h.(map[string]any)["outcome"].(string); ok {
			all = append(all, outcome)
		}
	}
	return strings.Join(all, " ")
}

const cleanStopScript = `trap 'exit 0' TERM; echo ready; while :; do sleep 0.02; done`

func TestRun_RecordsTheOutcome(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	job := func(args ...string) *cliProcess {
		return startRun(t, append([]string{"job", "--addr", addr}, args...)...)
	}
	job("--", "true").wantExit(0)
	job("--", "false").wantExit(1)
	job("--max", "100ms", "--", "sleep", "1000").wantExit(exitMaxTimeExceeded)
	reloaded := job("--", "sh", "-c", `trap 'exit 0' HUP; echo ready; while :; do sleep 0.02; done`)
	reloaded.wantLine("ready")
	reloaded.signal(syscall.SIGHUP)
	reloaded.wantExit(0)
	stopped := job("--", "sh", "-c", cleanStopScript)
	stopped.wantLine("ready")
	stopped.signal(syscall.SIGTERM)
	stopped.wantExit(0)
	if got, want := historyOutcomes(t, addr, "job"), "succeeded failed failed succeeded interrupted"; got != want {
		t.Errorf("outcomes %q, want %q", got, want)
	}
	for view, want := range map[string]string{
		"history": `(?m)released +- +failed$`, "why": `The last run, by .*, was interrupted at 2`, "top": `(?m)^interrupted .* job `,
	} {
		if got := runCLI(t, nil, view, "job", "--addr", addr).want(t, exitOK).out; !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s:\n%swant %s", view, got, want)
		}
	}
}

func TestRun_UntilSuccess(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	host := func(script string) *cliProcess {
		return startRun(t, "nightly", "--addr", addr, "--once", "2025-12-24", "--until-success", "--", "sh", "-c", script)
	}
	host("exit 3").wantExit(3)
	deployed := host(cleanStopScript)
	deployed.wantLine("ready")
	standby := host("echo finished")
	waitForWaiter(t, addr, "nightly", "")
	deployed.signal(syscall.SIGTERM)
	deployed.wantExit(0)
	standby.wantLine("finished")
	standby.wantExit(0)
	host("exit 9").wantExit(0) // the slot has succeeded
	if got, want := historyOutcomes(t, addr, "nightly"), "failed interrupted succeeded"; got != want {
		t.Errorf("outcomes %q, want %q", got, want)
	}
	runCLI(t, nil, "run", "nightly", "--until-success", "--", "true").want(t, exitUsage, "--once 24h")
}

// A run on a host whose clock is years ahead does not prevent the other hosts from running the current slot.
func TestRun_OnceAfterAFutureSlot(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	host := func(slot string) *cliProcess {
		return startRun(t, "nightly", "--addr", addr, "--once", slot, "--", "echo", "ran")
	}
	for _, slot := range []string{"2999-01-01", "24h"} {
		r := host(slot)
		r.wantLine("ran")
		r.wantExit(0)
	}
	again := host("2999-01-01")
	again.wantLine("")
	again.wantExit(0, "ahead of its time")
}
