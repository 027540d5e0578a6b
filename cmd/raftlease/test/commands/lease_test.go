package commands_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// The lease commands return the exit codes that scripts rely on.
func TestCommand_LeaseCommands(t *testing.T) {
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	testLeaseCommands(t, env)
	clitest.Run(t, env, "cluster", "break", "job").Want(t, cli.ExitUsage, "--yes")
	// A script reads the token 0 from a lease that was free a moment ago.
	clitest.Run(t, env, "cluster", "break", "job", "--yes", "--token", "0").Want(t, cli.ExitUsage, "token is 0")
	clitest.Run(t, env, "cluster", "break", "job", "--yes").Want(t, cli.ExitOK)
	if got := clitest.Run(t, env, "cluster", "status", "-o", "json").Want(t, cli.ExitOK).Out; !strings.Contains(got, `"leader"`) {
		t.Errorf("cluster status: %s", got)
	}
}

// testLeaseCommands runs each lease command on the store that env selects. Afterwards "y" holds the lease "job".
func testLeaseCommands(t *testing.T, env map[string]string) {
	t.Helper()
	got := clitest.Run(t, env, "acquire", "job", "--owner", "x", "--ttl", "1h", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)
	number, _ := got["token"].(float64) // exact: tokens are below 2^53
	if number < 1 {
		t.Errorf("acquire: %v, want a token", got)
	}
	token, other := fmt.Sprintf("%.0f", number), fmt.Sprintf("%.0f", number+1)
	clitest.Run(t, env, "acquire", "job", "--owner", "y", "--ttl", "10s").Want(t, cli.ExitHeld, `held by "x"`, "token "+token)
	refused, _ := clitest.Run(t, env, "acquire", "job", "--owner", "y", "-o", "json").Want(t, cli.ExitHeld).ParseJSON(t)["error"].(map[string]any)
	if refused["code"] != "held" || refused["owner"] != "x" || refused["token"] != number {
		t.Errorf("acquire: %v, want held by x with token %s", refused, token)
	}
	clitest.Run(t, env, "acquire", "job", "--owner", "y", "--ttl", "10s", "--wait", "100ms").Want(t, cli.ExitHeld, `held by "x"`)
	clitest.Run(t, env, "renew", "job", "--owner", "x", "--token", token, "--ttl", "1h").Want(t, cli.ExitOK)
	clitest.Run(t, env, "renew", "job", "--owner", "x", "--token", other, "--ttl", "1h").Want(t, cli.ExitLost, "lost")
	clitest.Run(t, env, "put", "job", "--owner", "x", "--token", token, "--data", "row 7").Want(t, cli.ExitOK)
	if r := clitest.Run(t, env, "get", "job").Want(t, cli.ExitOK); !strings.Contains(r.Out, "x") || !strings.Contains(r.Out, "row 7") {
		t.Errorf("get: %s", r.Out)
	}
	if r := clitest.Run(t, env, "ls").Want(t, cli.ExitOK); !strings.Contains(r.Out, "job") {
		t.Errorf("ls: %s", r.Out)
	}
	clitest.Run(t, env, "ls", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)
	clitest.Run(t, env, "release", "job", "--owner", "x", "--token", token).Want(t, cli.ExitOK)
	clitest.Run(t, env, "acquire", "job", "--owner", "y", "--ttl", "1h", "--wait", "1h").Want(t, cli.ExitOK)
	clitest.Run(t, env, "get", "nothing").Want(t, cli.ExitFailed, "not found")
}
