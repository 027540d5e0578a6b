package commands_test

import (
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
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
		clitest.Run(t, nil, args...).Want(t, cli.ExitUsage, want)
	}
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	token := clitest.MustAcquire(t, env, "x", "a")
	clitest.Run(t, env, "release", "x", "--owner", "a", "--token", "2").Want(t, cli.ExitLost, `now held by "a" with token `+token)
	clitest.Run(t, env, "release", "x", "--owner", "b", "--token", token).Want(t, cli.ExitLost)
	clitest.Run(t, env, "release", "y", "--owner", "a", "--token", token).Want(t, cli.ExitLost)
	clitest.Run(t, env, "release", "x", "--owner", "a", "--token", token).Want(t, cli.ExitOK)
	clitest.Run(t, env, "release", "x", "--owner", "a", "--token", token).Want(t, cli.ExitLost)
}
