package main

import (
	"strings"
	"testing"
	"time"
)

func TestHandover_ExplainsAFreeLease(t *testing.T) {
	skipIfShort(t, "waits for a handover target that does not exist")
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	token := mustAcquire(t, env, "nightly", "a")
	runCLI(t, env, "put", "nightly", "--owner", "a", "--token", token, "--data", "row 7").want(t, exitOK)
	runCLI(t, env, "release", "nightly", "--owner", "a", "--token", token).want(t, exitOK)

	got := runCLI(t, env, "handover", "nightly", "--to", "b", "-o", "json").want(t, exitFailed, `lease "nightly" is free`, "The next owner")
	if strings.Contains(got.err, "not found") {
		t.Errorf("stderr denies a lease that ls lists: %s", got.err)
	}
	if code := got.parseJSON(t)["error"].(map[string]any)["code"]; code != "not_found" {
		t.Errorf("JSON code is %v, want not_found, on which scripts rely", code)
	}
	runCLI(t, env, "cluster", "break", "nightly", "--yes").want(t, exitFailed, `lease "nightly" is free`)
	runCLI(t, env, "handover", "unknown", "--to", "b").want(t, exitFailed, "not found", "raftlease ls")
}

func TestCommand_HandoverThatTimesOut(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	mustAcquire(t, env, "job", "x")
	addWaiter(t, env, "job", "y")
	// --wait also covers the lookup of the waiter.
	withGrowingLimit(t, 200*time.Millisecond, func(wait time.Duration) error {
		got := runCLI(t, env, "handover", "job", "--to", "y", "--wait", wait.String())
		return got.checkExit(exitOutcomeUnknown, "no release was reported within "+wait.String())
	})
}
