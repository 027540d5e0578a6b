package commands_test

import (
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// Removing a mistyped ID must not report success.
func TestClusterRemove_RejectsUnknownMember(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	clitest.Run(t, env, "cluster", "remove", "b").Want(t, cli.ExitFailed, `"b" is not a member`, "cluster status")
	clitest.Run(t, env, "cluster", "remove", "a").Want(t, cli.ExitUsage, "other than the last voter")
}
