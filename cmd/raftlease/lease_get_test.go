package main

import (
	"testing"
)

func TestCommand_GetRaw(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	runCLI(t, env, "put", "x", "--owner", "a", "--token", mustAcquire(t, env, "x", "a"), "--data", "row\t7\n\x00").want(t, exitOK)
	if got := runCLI(t, env, "get", "x", "--raw").want(t, exitOK).out; got != "row\t7\n\x00" {
		t.Errorf("got %q", got)
	}
	runCLI(t, env, "list").want(t, exitOK)
	runCLI(t, env, "status").want(t, exitOK)
}
