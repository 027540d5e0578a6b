package main

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
)

// inLine lets owner wait for name until the test ends.
func inLine(t testing.TB, env map[string]string, name, owner string) {
	t.Helper()
	c, err := client.Dial(env["RAFTLEASE_ADDR"])
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	left := make(chan struct{})
	go func() {
		defer close(left)
		_, _ = c.AcquireWait(ctx, name, owner, time.Minute)
	}()
	t.Cleanup(func() { cancel(); <-left; c.Close() })
	for !slices.Contains(strings.Fields(command(t, env, "waiters", name).want(t, exitDone).out), owner) {
		if ctx.Err() != nil {
			t.Fatalf("%s does not wait for %s", owner, name)
		}
	}
}

func TestCommand_Waiters(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": oneNode(t)}
	if got := command(t, env, "waiters", "job").want(t, exitDone).out; got != "Lease \"job\" has no waiters.\n" {
		t.Errorf("waiters: %q", got)
	}
	command(t, env, "acquire", "job", "--owner", "x", "--ttl", "1h").want(t, exitDone)
	inLine(t, env, "job", "y")
	inLine(t, env, "job", "z")
	lines := strings.Split(command(t, env, "waiters", "job").want(t, exitDone).out, "\n")
	if len(lines) != 4 || !strings.HasPrefix(lines[0], "OWNER  WAITED") || !strings.HasPrefix(lines[1], "y ") || !strings.HasPrefix(lines[2], "z ") {
		t.Errorf("waiters: %q, want y and z", lines)
	}
	all, _ := command(t, env, "waiters", "job", "-o", "json").want(t, exitDone).json(t)["waiting"].([]any)
	if first, _ := all[0].(map[string]any); len(all) != 2 || first["owner"] != "y" || first["waited"].(float64) <= 0 {
		t.Errorf("waiters as JSON: %v, want y and z with how long", all)
	}
	command(t, map[string]string{"RAFTLEASE_STORE": "sqlite:x"}, "waiters", "job").want(t, exitUsage, "requires a cluster")
}
