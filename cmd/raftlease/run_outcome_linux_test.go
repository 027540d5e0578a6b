package main

import (
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// outcomes returns the outcomes in the history of a lease, separated by spaces.
func outcomes(t *testing.T, addr, name string) string {
	t.Helper()
	var all []string
	for _, h := range command(t, nil, "history", name, "--addr", addr, "-o", "json").want(t, exitDone).json(t)["holdings"].([]any) {
		if outcome, ok := h.(map[string]any)["outcome"].(string); ok {
			all = append(all, outcome)
		}
	}
	return strings.Join(all, " ")
}

const stopsCleanly = `trap 'exit 0' TERM; echo ready; while :; do sleep 0.02; done`

func TestRun_RecordsTheOutcome(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	job := func(args ...string) *ran {
		return background(t, append([]string{"run", "job", "--addr", addr}, args...)...)
	}
	job("--", "true").ends(0)
	job("--", "false").ends(1)
	job("--max", "100ms", "--", "sleep", "1000").ends(exitTooLong)
	reloaded := job("--", "sh", "-c", `trap 'exit 0' HUP; echo ready; while :; do sleep 0.02; done`)
	reloaded.says("ready")
	reloaded.signal(syscall.SIGHUP)
	reloaded.ends(0)
	stopped := job("--", "sh", "-c", stopsCleanly)
	stopped.says("ready")
	stopped.signal(syscall.SIGTERM)
	stopped.ends(0)
	if got, want := outcomes(t, addr, "job"), "succeeded failed failed succeeded interrupted"; got != want {
		t.Errorf("outcomes %q, want %q", got, want)
	}
	for view, want := range map[string]string{
		"history": `(?m)released +- +failed$`, "why": `The last run, by .*, was interrupted at 2`, "top": `(?m)^interrupted .* job `,
	} {
		if got := command(t, nil, view, "job", "--addr", addr).want(t, exitDone).out; !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s:\n%swant %s", view, got, want)
		}
	}
}

func TestRun_UntilSuccess(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	host := func(script string) *ran {
		return background(t, "run", "nightly", "--addr", addr, "--once", "2025-12-24", "--until-success", "--", "sh", "-c", script)
	}
	host("exit 3").ends(3)
	deployed := host(stopsCleanly)
	deployed.says("ready")
	standby := host("echo finished")
	for !strings.Contains(command(t, nil, "waiters", "nightly", "--addr", addr).want(t, exitDone).out, "/") {
	}
	deployed.signal(syscall.SIGTERM)
	deployed.ends(0)
	standby.says("finished")
	standby.ends(0)
	host("exit 9").ends(0) // the slot has succeeded
	if got, want := outcomes(t, addr, "nightly"), "failed interrupted succeeded"; got != want {
		t.Errorf("outcomes %q, want %q", got, want)
	}
	command(t, nil, "run", "nightly", "--until-success", "--", "true").want(t, exitUsage, "--once 24h")
}

// A host whose clock is years ahead does not stop the others.
func TestRun_OnceAfterAFutureSlot(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	host := func(slot string) *ran {
		return background(t, "run", "nightly", "--addr", addr, "--once", slot, "--", "echo", "ran")
	}
	for _, slot := range []string{"2999-01-01", "24h"} {
		r := host(slot)
		r.says("ran")
		r.ends(0)
	}
	again := host("2999-01-01")
	again.says("")
	again.ends(0, "ahead of its time")
}
