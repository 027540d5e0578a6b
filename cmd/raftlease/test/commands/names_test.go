package commands_test

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

// directionOverride makes a terminal show the following text from right to left. A lease name may contain it.
const directionOverride = "\u202e"

func TestCommand_PrintsNamesAsText(t *testing.T) {
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	name, owner := "a"+directionOverride+"b", "o"+directionOverride+"p"
	token := clitest.MustAcquire(t, env, name, owner)
	clitest.AddWaiter(t, env, name, owner+"2")
	for _, args := range [][]string{
		{"ls"}, {"top"}, {"get", name}, {"why", name}, {"waiters", name}, {"history", name},
		{"acquire", name, "--owner", "other"},
		{"renew", name, "--owner", owner, "--token", token},
		{"put", name, "--owner", owner, "--token", token, "--data", "\x1b[2J"},
		{"get", name},
		{"jobs", "show", name},
		{"snapshot", "inspect", "a\x1b[2J" + name},
	} {
		for _, format := range []string{"table", "json"} {
			got := clitest.Run(t, env, append(args, "-o", format)...)
			if all := got.Out + got.Err; strings.ContainsAny(all, directionOverride+"\x1b") || !strings.Contains(all, `\u202e`) {
				t.Errorf("%q as %s prints %q, want the name escaped", args, format, all)
			}
		}
	}
}

// An environment file passes quotes on. If they counted only after "--", two commands could hold "the same" lease at once.
func TestCommand_NameMeansTheSameAfterTheDashes(t *testing.T) {
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	clitest.Run(t, env, "acquire", "--owner", "a", "--ttl", "1h", "--", `"orders"`).Want(t, cli.ExitOK)
	for _, name := range []string{`"orders"`, "orders"} {
		clitest.Run(t, env, "acquire", name, "--owner", "b").Want(t, cli.ExitHeld)
	}
}
