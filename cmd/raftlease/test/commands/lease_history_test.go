package commands_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestCommand_History(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": clitest.OpenSingleNode(t)}
	if got := clitest.Run(t, env, "history", "job").Want(t, cli.ExitOK).Out; got != "The history has no matching grants.\n" {
		t.Errorf("empty history: %q", got)
	}
	began := float64(time.Now().UnixMilli())
	first := clitest.MustAcquire(t, env, "job", "x")
	clitest.AddWaiter(t, env, "job", "y")
	clitest.Run(t, env, "cluster", "break", "job", "--yes").Want(t, cli.ExitOK)
	clitest.Run(t, env, "acquire", "other", "--owner", "z", "--ttl", "1h").Want(t, cli.ExitOK)
	lines := strings.Split(clitest.Run(t, env, "history").Want(t, cli.ExitOK).Out, "\n")
	for i, want := range []string{`NAME +OWNER +TOKEN +SINCE +UNTIL +HELD +END +WAITED +OUTCOME`, `job +x +` + first + ` +2.* 2.*s +broken +- +-`, `job +y +\d+ +2.* - .*s +- +.*s +-`, `other +z +\d+ .*`, ``} {
		if !regexp.MustCompile("^" + want + "$").MatchString(lines[i]) {
			t.Errorf("line %d of the history: %q, want %s", i, lines[i], want)
		}
	}
	all, _ := clitest.Run(t, env, "history", "job", "--since", "1h", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)["holdings"].([]any)
	oldest, _ := all[0].(map[string]any)
	if now := float64(time.Now().UnixMilli()); len(all) != 2 || oldest["end"] != "broken" || oldest["since"].(float64) > now || oldest["until"].(float64) < began {
		t.Errorf("history as JSON: %v, want two grants with their times", all)
	}
	if all, _ := clitest.Run(t, env, "history", "job", "--since", "1ns", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t)["holdings"].([]any); len(all) != 1 {
		t.Errorf("history --since 1ns: %v, want only the live grant", all)
	}
	clitest.Run(t, env, "history", "--since", "-1s").Want(t, cli.ExitUsage, "since")

	got := clitest.Run(t, env, "why", "job").Want(t, cli.ExitOK).Out
	if !regexp.MustCompile(`^Lease "job" is held by y with token \d+. It was acquired at 2.* \(\d+[sm] ago\). The holder waited .*s for it, until an operator broke the grant of x. There are no waiters.\n$`).MatchString(got) {
		t.Errorf("why: %q", got)
	}
	if v := clitest.Run(t, env, "why", "nothing", "-o", "json").Want(t, cli.ExitOK).ParseJSON(t); v["owner"] != "" || v["why"] != `Lease "nothing" is free: it has no waiters and does not appear in the history.` {
		t.Errorf("why as JSON: %v", v)
	}
}
