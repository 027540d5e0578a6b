package main

import (
	"context"
	"slices"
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
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	left := make(chan struct{})
	go func() {
		defer close(left)
		_, _ = c.AcquireWait(ctx, name, owner, time.Minute)
	}()
	t.Cleanup(func() {
		cancel()
		<-left
		c.Close()
	})
	for !slices.Contains(strings.Fields(runCLI(t, env, "waiters", name).want(t, exitOK).out), owner) {
		if ctx.Err() != nil {
			t.Fatalf("%s does not wait for %s", owner, name)
		}
	}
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
	all, _ := runCLI(t, env, "waiters", "job", "-o", "json").want(t, exitOK).json(t)["waiting"].([]any)
	if first, _ := all[0].(map[string]any); len(all) != 2 || first["owner"] != "y" || first["waited"].(float64) <= 0 {
		t.Errorf("waiters as JSON: %v, want y and z with their waiting times", all)
	}
	runCLI(t, map[string]string{"RAFTLEASE_STORE": "sqlite:x"}, "waiters", "job").want(t, exitUsage, "requires a cluster")
}
