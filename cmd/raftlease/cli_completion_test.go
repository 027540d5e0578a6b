package main

import (
	"strings"
	"testing"
)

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
