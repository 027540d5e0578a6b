package commands_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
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

// The commands count all waiters that the cluster lists, and say when there may be more.
func TestCommands_CountALongQueue(t *testing.T) {
	clitest.SkipIfShort(t, "queues thousands of waiters")
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	c, err := client.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	var waiters sync.WaitGroup
	t.Cleanup(waiters.Wait)
	clitest.MustAcquire(t, env, "job", "x")
	queued := 0
	for _, step := range []struct {
		length            int
		top, why, waiters string
	}{
		{40, " +39\n", "There are 40 waiters", "w39 "},
		{cli.MaxListedWaiters + 4, " +≥4095\n", "There are at least 4096 waiters", "lists only the first 4096 waiters"},
	} {
		for ; queued < step.length; queued++ {
			owner := fmt.Sprint("w", queued)
			waiters.Go(func() { _, _ = c.AcquireWait(t.Context(), "job", owner, time.Hour) })
		}
		for command, want := range map[string]string{"top": step.top, "why": step.why, "waiters": step.waiters} {
			clitest.WaitUntil(t, fmt.Sprintf("%s prints %q", command, want), func() bool {
				return strings.Contains(clitest.Run(t, env, command, "job").Out, want)
			})
		}
	}
}
