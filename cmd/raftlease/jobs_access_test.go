package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/test/loopback"
	"github.com/raftlease/raftlease/test/process"
)

func TestJobs_AccessRulesApply(t *testing.T) {
	skipIfShort(t, "starts a node as a process")
	t.Parallel()
	secret, addr := writeTempFile(t, "secret", runCLI(t, nil, "secret").want(t, exitOK).out, 0o600), loopback.Addr(t)
	rules := writeTempFile(t, "rules", "oncall hold billing/report\nreports read billing\n", 0o600)
	process.Start(t, newProcess(t, "node", "--id", "a", "--dir", filepath.Join(t.TempDir(), "a"), "--listen", addr, "--cluster", "alone",
		"--secret-file", secret, "--rules", rules))
	as := func(role ...string) []string {
		made := runCLI(t, nil, append([]string{"secret", "--secret-file", secret}, role...)...).want(t, exitOK).out
		return []string{"--addr", addr, "--secret-file", writeTempFile(t, "secret", made, 0o600)}
	}
	operator, oncall, reader, other := as("--operator"), as("--client", "oncall"), as("--client", "reports"), as("--client", "other")
	awaitJobs(t, operator, `"jobs": []`, "-o", "json")
	stop := startBillingJobs(t, openStore(t, operator))
	awaitJobs(t, operator, "billing/report idle")
	awaitJobs(t, operator, "mail running")
	stop()

	if got := runJobsCommand(t, reader).want(t, exitOK).out; !strings.Contains(got, "billing/report") || strings.Contains(got, "mail") {
		t.Errorf("a reader of billing sees:\n%s", got)
	}
	if got := runJobsCommand(t, other).want(t, exitOK).out; !strings.HasPrefix(got, "No jobs") {
		t.Errorf("a client without rules sees:\n%s", got)
	}
	before := runJobsCommand(t, reader, "show", "billing/report", "-o", "json").want(t, exitOK).out
	changes := []string{"pause", "resume", "trigger", "cancel", "rerun", "forget"}
	for _, verb := range changes {
		runJobsCommand(t, reader, verb, "billing/report").want(t, exitDenied, "access rule")
		runJobsCommand(t, oncall, verb, "billing/poller").want(t, exitDenied, "access rule")
	}
	for _, name := range []string{"billing/report", "unknown"} { // the response does not reveal which exists
		runJobsCommand(t, other, "show", name).want(t, exitDenied)
	}
	if after := runJobsCommand(t, reader, "show", "billing/report", "-o", "json").out; after != before {
		t.Errorf("denied commands changed the job from\n%s\nto\n%s", before, after)
	}
	for _, verb := range changes {
		args := []string{verb, "billing/report"}
		if verb == "rerun" {
			args = append(args, "2020-01-01 00:00")
		}
		runJobsCommand(t, oncall, args...).want(t, exitOK)
	}
}
