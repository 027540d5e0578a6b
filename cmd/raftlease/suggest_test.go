package main

import (
	"strings"
	"testing"
)

// An error quotes the mistyped input, and suggests what may have been meant.
func TestCommand_Typos(t *testing.T) {
	for want, args := range map[string][]string{
		`"relese"; did you mean release?`:        {"relese", "x"},
		`"statsu"; did you mean status?`:         {"cluster", "statsu"},
		"status?\nAvailable commands: break":     {"help", "cluster", "statsu"},
		`"bahs"; did you mean bash?`:             {"completion", "bahs"},
		"--onwer; did you mean --owner?":         {"acquire", "x", "--onwer", "y"},
		"--wait and --no-wait cannot be used":    {"run", "x", "--wait", "1s", "--no-wait", "--", "true"},
		"--data and --file cannot be used":       {"put", "x", "--data", "y", "--file", "z"},
		"--owner is \"\"":                        {"release", "x", "--token", "1"},
		"usage: raftlease acquire NAME":          {"acquire"},
		"(got 1); usage: raftlease version":      {"version", "x"},
		"\n--owner and --token are required.":    {"release", "x"},
		"\nSee ":                                 {"release", "x", "--owner", "", "--token", "1"},
		"want DATABASE#NAME":                     {"cluster", "gone", "a/1"},
		"--token is 0":                           {"release", "x", "--owner", "a"},
		"--ttl is 0s":                            {"acquire", "x", "--owner", "a", "--ttl", "0s"},
		"--conflict-exit-code is 256, want 0 to": {"run", "x", "--conflict-exit-code", "256", "--", "true"},
		"--slots and --once cannot be used":      {"run", "x", "--slots", "2", "--once", "1h", "--", "true"},
		"--slots is -1, want 0 to 1000":          {"run", "x", "--slots", "-1", "--", "true"},
	} {
		runCLI(t, nil, args...).want(t, exitUsage, want)
	}
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	token := mustAcquire(t, env, "x", "a")
	runCLI(t, env, "release", "x", "--owner", "a", "--token", "2").want(t, exitLost, `now held by "a" with token `+token)
	runCLI(t, env, "release", "x", "--owner", "b", "--token", token).want(t, exitLost)
	runCLI(t, env, "release", "y", "--owner", "a", "--token", token).want(t, exitLost)
	runCLI(t, env, "release", "x", "--owner", "a", "--token", token).want(t, exitOK)
	runCLI(t, env, "release", "x", "--owner", "a", "--token", token).want(t, exitLost)
}

// Removing a mistyped ID must not report success.
func TestClusterRemove_RejectsUnknownMember(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	runCLI(t, env, "cluster", "remove", "b").want(t, exitFailed, `"b" is not a member`, "cluster status")
	runCLI(t, env, "cluster", "remove", "a").want(t, exitUsage, "other than the last voter")
}

func TestCommand_Completion(t *testing.T) {
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	runCLI(t, env, "acquire", "reports/nightly", "--owner", "host-1", "--ttl", "1h").want(t, exitOK)
	runCLI(t, env, "acquire", "orders/shard/07", "--owner", "host-1", "--ttl", "1h").want(t, exitOK)
	addWaiter(t, env, "reports/nightly", "host-2")
	for want, args := range map[string][]string{
		"reports/nightly": {"get", "rep"},
		"host-1":          {"release", "reports/nightly", "--owner", ""},
		"host-2":          {"run", "reports/nightly", "--owner", ""},
		"host-2\n:":       {"handover", "reports/nightly", "--to", ""},
		"orders\n":        {"run", "--shards", "or"},
		"a\n":             {"cluster", "transfer", ""},
		"json":            {"ls", "--output", ""},
		"debug":           {"node", "--log-level", ""},
	} {
		if got := runCLI(t, env, append([]string{"__complete"}, args...)...).want(t, exitOK).out; !strings.Contains(got, want) {
			t.Errorf("%v completes to %q, want %q", args, got, want)
		}
	}
}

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
