package run_test

import (
	"database/sql"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// A Go service whose wrapper hides that its store is a SQL table announces its stops there too.
func TestEndingLease_IsPrunedFromATable(t *testing.T) {
	t.Parallel()
	storeFlags := clitest.SQLiteFlags(t)
	store := clitest.OpenStore(t, storeFlags)
	g, err := store.Acquire(t.Context(), "report/.end", "a", lease.DefaultTTL)
	if err == nil {
		err = store.Release(t.Context(), g)
	}
	if err != nil {
		t.Fatal(err)
	}
	db, err := sql.Open("sqlite", strings.TrimPrefix(storeFlags[1], "sqlite:"))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Exec("UPDATE raftlease SET updated = updated - 3600000, token = 1"); err != nil {
		t.Fatal(err)
	}
	out := clitest.Run(t, nil, append([]string{"sql", "prune", "--older-than", "1m"}, storeFlags...)...).Want(t, cli.ExitOK).Out
	if !strings.HasPrefix(out, "Deleted 1 of") {
		t.Errorf("sql prune has printed %q, want one deleted row", out)
	}
}

// The right to hold the job's name covers the lease with which a host announces its stop. Only views of all leases show it.
func TestEndingLease_NeedsOnlyTheRightToTheJob(t *testing.T) {
	clitest.SkipIfShort(t, "starts a node as a process")
	t.Parallel()
	secret, addr := clitest.WriteTempFile(t, "secret", clitest.Run(t, nil, "secret").Want(t, cli.ExitOK).Out, 0o600), loopback.Addr(t)
	rules := clitest.WriteTempFile(t, "rules", "worker hold report\n", 0o600)
	process.Start(t, clitest.NewCmd(t, "node", "--dir", t.TempDir(), "--listen", addr, "--cluster", "alone", "--secret-file", secret, "--rules", rules))
	worker := clitest.WriteTempFile(t, "worker", clitest.Run(t, nil, "secret", "--secret-file", secret, "--client", "worker").Want(t, cli.ExitOK).Out, 0o600)
	operator := []string{"--addr", addr, "--secret-file", secret}
	view := func(args ...string) string {
		return clitest.Run(t, nil, append(args, operator...)...).Want(t, cli.ExitOK).Out
	}

	r := startStoppableJob(t, addr, "report", "--secret-file", worker, "--shutdown-timeout", "1h")
	clitest.AwaitJobs(t, operator, "report", "show", "report")
	view("jobs", "trigger", "report")
	r.WantLine("attempt 1")
	r.Signal(syscall.SIGTERM)
	clitest.WaitUntil(t, "the host announces its stop", func() bool { return strings.Contains(view("ls"), "report/.end") })
	for _, args := range [][]string{{"top"}, {"jobs"}, {"why", "report"}} {
		if out := view(args...); strings.Contains(out, ".end") {
			t.Errorf("%s shows the internal lease:\n%s", args[0], out)
		}
	}
	r.Signal(syscall.SIGUSR1)
	r.WantExit(cli.ExitOK)
	if out := view("ls"); strings.Contains(out, ".end") {
		t.Errorf("the lease has outlasted the host:\n%s", out)
	}
	status, err := jobs.Get(t.Context(), clitest.OpenStore(t, operator), "report")
	if err != nil || status.Counts != (jobs.Counts{Succeeded: 1}) {
		t.Errorf("the totals are %+v, want one success; error: %v", status.Counts, err)
	}
}
