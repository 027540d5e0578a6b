package main

import (
	"testing"
)

// Removing a mistyped ID must not report success.
func TestClusterRemove_RejectsUnknownMember(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	runCLI(t, env, "cluster", "remove", "b").want(t, exitFailed, `"b" is not a member`, "cluster status")
	runCLI(t, env, "cluster", "remove", "a").want(t, exitUsage, "other than the last voter")
}
