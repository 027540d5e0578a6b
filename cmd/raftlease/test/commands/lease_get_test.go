package commands_test

import (
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestCommand_GetRaw(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	clitest.Run(t, env, "put", "x", "--owner", "a", "--token", clitest.MustAcquire(t, env, "x", "a"), "--data", "row\t7\n\x00").Want(t, cli.ExitOK)
	if got := clitest.Run(t, env, "get", "x", "--raw").Want(t, cli.ExitOK).Out; got != "row\t7\n\x00" {
		t.Errorf("got %q", got)
	}
	clitest.Run(t, env, "list").Want(t, cli.ExitOK)
	clitest.Run(t, env, "status").Want(t, cli.ExitOK)
}
