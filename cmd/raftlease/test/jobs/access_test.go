package jobs_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

func TestJobs_AccessRulesApply(t *testing.T) {
	clitest.SkipIfShort(t, "starts a node as a process")
	t.Parallel()
	secret, addr := clitest.WriteTempFile(t, "secret", clitest.Run(t, nil, "secret").Want(t, cli.ExitOK).Out, 0o600), loopback.Addr(t)
	rules := clitest.WriteTempFile(t, "rules", "oncall hold billing/report\nreports read billing\n", 0o600)
	process.Start(t, clitest.NewCmd(t, "node", "--id", "a", "--dir", filepath.Join(t.TempDir(), "a"), "--listen", addr, "--cluster", "alone",
		"--secret-file", secret, "--rules", rules))
	as := func(role ...string) []string {
		made := clitest.Run(t, nil, append([]string{"secret", "--secret-file", secret}, role...)...).Want(t, cli.ExitOK).Out
		return []string{"--addr", addr, "--secret-file", clitest.WriteTempFile(t, "secret", made, 0o600)}
	}
	operator, oncall, reader, other := as("--operator"), as("--client", "oncall"), as("--client", "reports"), as("--client", "other")
	clitest.AwaitJobs(t, operator, `"jobs": []`, "-o", "json")
	stop := clitest.StartBillingJobs(t, clitest.OpenStore(t, operator))
	clitest.AwaitJobs(t, operator, "billing/report idle")
	clitest.AwaitJobs(t, operator, "mail running")
	stop()

	if got := clitest.RunJobs(t, reader).Want(t, cli.ExitOK).Out; !strings.Contains(got, "billing/report") || strings.Contains(got, "mail") {
		t.Errorf("a reader of billing sees:\n%s", got)
	}
	if got := clitest.RunJobs(t, other).Want(t, cli.ExitOK).Out; !strings.HasPrefix(got, "No jobs") {
		t.Errorf("a client without rules sees:\n%s", got)
	}
	before := clitest.RunJobs(t, reader, "show", "billing/report", "-o", "json").Want(t, cli.ExitOK).Out
	changes := []string{"pause", "resume", "trigger", "cancel", "rerun", "forget"}
	for _, verb := range changes {
		clitest.RunJobs(t, reader, verb, "billing/report").Want(t, cli.ExitDenied, "access rule")
		clitest.RunJobs(t, oncall, verb, "billing/poller").Want(t, cli.ExitDenied, "access rule")
	}
	for _, name := range []string{"billing/report", "unknown"} { // the response does not reveal which exists
		clitest.RunJobs(t, other, "show", name).Want(t, cli.ExitDenied)
	}
	if after := clitest.RunJobs(t, reader, "show", "billing/report", "-o", "json").Out; after != before {
		t.Errorf("denied commands changed the job from\n%s\nto\n%s", before, after)
	}
	for _, verb := range changes {
		args := []string{verb, "billing/report"}
		if verb == "rerun" {
			args = append(args, "2020-01-01 00:00")
		}
		clitest.RunJobs(t, oncall, args...).Want(t, cli.ExitOK)
	}
}
