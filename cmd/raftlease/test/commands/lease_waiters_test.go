package commands_test

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestCommand_Waiters(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	if got := clitest.Run(t, env, "waiters", "job").Want(t, cli.ExitOK).Out; got != "Lease \"job\" has no waiters.\n" {
		t.Errorf("waiters: %q", got)
	}
	clitest.Run(t, env, "acquire", "job", "--owner", "x", "--ttl", "1h").Want(t, cli.ExitOK)
	clitest.AddWaiter(t, env, "job", "y")
	clitest.AddWaiter(t, env, "job", "z")
	lines := strings.Split(clitest.Run(t, env, "waiters", "job").Want(t, cli.ExitOK).Out, "\n")
	if len(lines) != 4 || !strings.HasPrefix(lines[0], "OWNER  WAITED") || !strings.HasPrefix(lines[1], "y ") || !strings.HasPrefix(lines[2], "z ") {
		t.Errorf("waiters: %q, want y and z", lines)
	}
	all, _ := clitest.Run(t, env, "waiters", "job", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)["waiting"].([]any)
	if first, _ := all[0].(map[string]any); len(all) != 2 || first["owner"] != "y" || first["waited"].(float64) <= 0 {
		t.Errorf("waiters as JSON: %v, want y and z with their waiting times", all)
	}
	clitest.Run(t, map[string]string{"RAFTLEASE_STORE": "sqlite:x"}, "waiters", "job").Want(t, cli.ExitUsage, "requires a cluster")
}
