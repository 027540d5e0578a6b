package main

import (
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/test/loopback"
)

// Cron starts the job on three hosts, with clocks of their own: one of them runs it.
func TestRun_Once(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	hosts := func(slot string) (count int) {
		t.Helper()
		var all []*ran
		for range 3 {
			all = append(all, background(t, "run", "nightly", "--addr", addr, "--once", slot, "--", "echo", "ran"))
		}
		for _, r := range all {
			if r.line() == "ran" {
				count++
			}
			r.ends(exitDone)
			if s := r.errs.String(); s != "" {
				t.Errorf("stderr %q, for which cron sends a mail", s)
			}
		}
		return count
	}
	for _, slot := range []string{"2025-12-24", "2025-12-24T18:00Z"} {
		if n := hosts(slot); n != 1 {
			t.Errorf("slot %s: %d hosts ran the job, want 1", slot, n)
		}
	}
	late := background(t, "run", "nightly", "--addr", addr, "--once", "2025-12-24T12:00:00+02:00", "--", "echo", "ran")
	late.says("")
	late.ends(exitDone, "2025-12-24T10:00:00Z never ran")
	command(t, nil, "run", "nightly", "--once", "today", "--", "true").want(t, exitUsage, "--once", "2026-12-24", "24h")
}

func TestRun_Limits(t *testing.T) {
	t.Parallel()
	addr := oneNode(t)
	began := time.Now()
	background(t, "run", "job", "--addr", addr, "--at-least", "1s", "--", "true").ends(exitDone)
	if d := time.Since(began); d < time.Second {
		t.Errorf("the lease was released after %v, want at least 1s", d)
	}
	background(t, "run", "job", "--addr", addr, "--max", "200ms", "--", "sleep", "1000").ends(exitTooLong, "--max")
	background(t, "run", "job", "--addr", addr, "--max", "200ms", "--grace", "100ms", "--", "sh", "-c", stubborn).ends(exitTooLong)

	command(t, nil, "acquire", "job", "--addr", addr, "--owner", "another", "--ttl", "1h").want(t, exitDone)
	r := background(t, "run", "job", "--addr", addr, "--no-wait", "--conflict-exit-code", "0", "--", "true")
	r.ends(exitDone)
	if s := r.errs.String(); s != "" {
		t.Errorf("stderr %q, want nothing", s)
	}
	background(t, "run", "job", "--addr", addr, "--no-wait", "--conflict-exit-code", "9", "--", "true").ends(9, `held by "another"`)
}

// The time that the user gives is kept when nobody answers.
func TestRun_NobodyAnswers(t *testing.T) {
	nobody := loopback.Addr(t)
	for _, limit := range [][]string{{"--no-wait", "--timeout", "300ms"}, {"--timeout", "300ms"}} {
		began := time.Now()
		background(t, append(append([]string{"run", "job", "--addr", nobody}, limit...), "--", "true")...).ends(exitUnavailable, nobody)
		if d := time.Since(began); d > 5*time.Second { // the machine may be busy
			t.Errorf("%v: gave up after %v", limit, d)
		}
	}
}

func TestRun_SaysForWhomItWaits(t *testing.T) {
	store := "sqlite:" + filepath.Join(t.TempDir(), "leases")
	command(t, nil, "sql", "create", "--store", store).want(t, exitDone)
	command(t, nil, "acquire", "job", "--store", store, "--owner", "host-2", "--ttl", "1h").want(t, exitDone)
	background(t, "run", "job", "--store", store, "--wait", "300ms", "--", "true").
		ends(exitHeld, "waiting for job, held by host-2 (expires in 1h")
}

func TestRun_Slots(t *testing.T) { // G1
	t.Parallel()
	table := "sqlite:" + filepath.Join(t.TempDir(), "leases")
	command(t, nil, "sql", "create", "--store", table).want(t, exitDone)
	for name, at := range map[string][]string{"cluster": {"--addr", oneNode(t)}, "table": {"--store", table}} {
		t.Run(name, func(t *testing.T) {
			run := func(args ...string) *ran {
				return background(t, slices.Concat([]string{"run", "job", "--slots", "2", "--ttl", "4s"}, at, args)...)
			}
			works := []string{"--", "sh", "-c", "echo $RAFTLEASE_NAME; exec sleep 1000"}
			first, second := run(works...).line(), run(works...)
			if got := second.line(); first != "job/slot/1" || got != "job/slot/2" {
				t.Errorf("two run under %q and %q", first, got)
			}
			run("--no-wait", "--", "true").ends(exitHeld, "job/slot/")
			third := run("--", "sh", "-c", "echo $RAFTLEASE_NAME")
			second.signal(syscall.SIGTERM)
			if got := third.line(); got != "job/slot/2" {
				t.Errorf("the third ran under %q", got)
			}
			third.ends(exitDone)
		})
	}
}
