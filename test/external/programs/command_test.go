package programs

import (
	"fmt"
	"os/exec"
	"slices"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/internal/testkit/timing"
)

// The stores take turns, because starting a process for each call takes much CPU.
func TestCommand_ABriefHolderFailsNoRun(t *testing.T) {
	skipIfShort(t)
	command := process.Build(t)
	contend := func(t *testing.T, store ...string) {
		dir := t.TempDir()
		work := fmt.Sprint("mkdir working && sleep ", holdTime.Seconds(), " && rmdir working") // fails beside another holder
		callNowAndThen(t, 4, func(int) error {
			cmd := exec.Command(command, slices.Concat([]string{"run", "account/7", "--wait", timing.Limit(maxWait).String()}, store, []string{"--", "sh", "-c", work})...)
			cmd.Dir = dir
			out, err := cmd.CombinedOutput()
			if err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
	t.Run("cluster", func(t *testing.T) { contend(t, "--addr", nodetest.OpenCluster(t, nodetest.ABC...).Leader().Addr()) })
	t.Run("sqlite", func(t *testing.T) {
		dsn, table := documentedDSN(t), newTableName()
		connect(t, "sqlite", dsn, table)
		contend(t, "--store", "sqlite:"+dsn, "--table", table)
	})
	for _, db := range databases {
		t.Run(db.name, func(t *testing.T) {
			server, table := servers.Require(t, db.start), newTableName()
			connect(t, server.Driver, server.DSN, table)
			contend(t, "--store", server.DSN, "--table", table)
		})
	}
}
