package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
)

// addWaiter makes owner wait for the lease name until the test ends.
func addWaiter(t testing.TB, env map[string]string, name, owner string) {
	t.Helper()
	c, err := client.Dial(env["RAFTLEASE_ADDR"])
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	left := make(chan struct{})
	go func() {
		defer close(left)
		_, _ = c.AcquireWait(ctx, name, owner, time.Hour)
	}()
	t.Cleanup(func() {
		cancel()
		<-left
		c.Close()
	})
	waitForWaiter(t, env["RAFTLEASE_ADDR"], name, owner)
}

// waitForWaiter waits until an owner with the given prefix is in the wait queue of the named lease, and has waited for
// at least a millisecond. That is the resolution of the reported waiting times.
func waitForWaiter(t testing.TB, addr, name, prefix string) {
	t.Helper()
	waitUntil(t, prefix+" waits for "+name, func() bool { return countWaiters(t, addr, name, prefix) > 0 })
}

func countWaiters(t testing.TB, addr, name, prefix string) (n int) {
	t.Helper()
	waiters, _ := runCLI(t, nil, "waiters", name, "--addr", addr, "-o", "json").want(t, exitOK).parseJSON(t)["waiting"].([]any)
	for _, w := range waiters {
		fields := w.(map[string]any)
		if waited, _ := fields["waited"].(float64); waited > 0 && strings.HasPrefix(fields["owner"].(string), prefix) {
			n++
		}
	}
	return n
}

func TestCommand_Waiters(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	if got := runCLI(t, env, "waiters", "job").want(t, exitOK).out; got != "Lease \"job\" has no waiters.\n" {
		t.Errorf("waiters: %q", got)
	}
	runCLI(t, env, "acquire", "job", "--owner", "x", "--ttl", "1h").want(t, exitOK)
	addWaiter(t, env, "job", "y")
	addWaiter(t, env, "job", "z")
	lines := strings.Split(runCLI(t, env, "waiters", "job").want(t, exitOK).out, "\n")
	if len(lines) != 4 || !strings.HasPrefix(lines[0], "OWNER  WAITED") || !strings.HasPrefix(lines[1], "y ") || !strings.HasPrefix(lines[2], "z ") {
		t.Errorf("waiters: %q, want y and z", lines)
	}
	all, _ := runCLI(t, env, "waiters", "job", "-o", "json").want(t, exitOK).parseJSON(t)["waiting"].([]any)
	if first, _ := all[0].(map[string]any); len(all) != 2 || first["owner"] != "y" || first["waited"].(float64) <= 0 {
		t.Errorf("waiters as JSON: %v, want y and z with their waiting times", all)
	}
	runCLI(t, map[string]string{"RAFTLEASE_STORE": "sqlite:x"}, "waiters", "job").want(t, exitUsage, "requires a cluster")
}
