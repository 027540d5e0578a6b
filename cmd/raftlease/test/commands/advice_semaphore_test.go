package commands_test

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// The permits of a semaphore are leases under its name, and no lease has the name itself.
func TestAdvice_ShowsWhoHoldsASemaphoreOnSQL(t *testing.T) {
	t.Parallel()
	env := createTable(t, t.TempDir()+"/leases.db")
	clitest.MustAcquire(t, env, "bulk/slot/1", "worker-7")
	for _, command := range []string{"why bulk", "history bulk", "waiters bulk", "handover bulk --to worker-8"} {
		refusal := clitest.Run(t, env, strings.Fields(command)...).Want(t, cli.ExitUsage, "See the holders with: raftlease ").Err
		_, advice, _ := strings.Cut(refusal, "See the holders with: raftlease ")
		advice, _, _ = strings.Cut(advice, " --store")
		out := clitest.Run(t, env, strings.Fields(strings.Replace(advice, "NAME", "bulk", 1))...).Want(t, cli.ExitOK).Out
		if !strings.Contains(out, "worker-7") {
			t.Errorf("%s advises %q, which does not show the holder:\n%s", command, advice, out)
		}
	}
}
