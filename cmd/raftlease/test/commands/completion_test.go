package commands_test

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestCommand_Completion(t *testing.T) {
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	clitest.Run(t, env, "acquire", "reports/nightly", "--owner", "host-1", "--ttl", "1h").Want(t, cli.ExitOK)
	clitest.Run(t, env, "acquire", "orders/shard/07", "--owner", "host-1", "--ttl", "1h").Want(t, cli.ExitOK)
	clitest.MustAcquire(t, env, "mail/shard/eu/1", "host-1")
	clitest.AddWaiter(t, env, "reports/nightly", "host-2")
	for want, args := range map[string][]string{
		"reports/nightly": {"get", "rep"},
		"host-1":          {"release", "reports/nightly", "--owner", ""},
		"host-2":          {"run", "reports/nightly", "--owner", ""},
		"host-2\n:":       {"handover", "reports/nightly", "--to", ""},
		"orders\n":        {"run", "--shards", "or"},
		"mail\n":          {"run", "--shards", "ma"},
		"a\n":             {"cluster", "transfer", ""},
		"json":            {"ls", "--output", ""},
		"debug":           {"node", "--log-level", ""},
	} {
		if got := clitest.Run(t, env, append([]string{"__complete"}, args...)...).Want(t, cli.ExitOK).Out; !strings.Contains(got, want) {
			t.Errorf("%v completes to %q, want %q", args, got, want)
		}
	}
}
