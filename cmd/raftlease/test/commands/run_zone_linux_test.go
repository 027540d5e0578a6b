package commands_test

import (
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// With either zone, the job would run at other times than its author meant. An empty one comes from an unset variable.
func TestRun_RefusesAMisleadingZone(t *testing.T) {
	t.Chdir(t.TempDir())
	table := createTable(t, "leases.db")
	for zone, want := range map[string]string{"": "such as Europe/Berlin", "EST": "such as America/New_York", "MST": "America/Denver"} {
		clitest.Run(t, table, "run", "report", "--cron", "0 9 * * *", "--zone", zone, "--", "true").Want(t, cli.ExitUsage, want)
	}
}
