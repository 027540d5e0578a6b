package main

import (
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestCommand_History(t *testing.T) {
	t.Parallel()
	env := map[string]string{"RAFTLEASE_ADDR": openSingleNode(t)}
	if got := runCLI(t, env, "history", "job").want(t, exitOK).out; got != "The history has no matching grants.\n" {
		t.Errorf("empty history: %q", got)
	}
	began := float64(time.Now().UnixMilli())
	first := mustAcquire(t, env, "job", "x")
	addWaiter(t, env, "job", "y")
	runCLI(t, env, "cluster", "break", "job", "--yes").want(t, exitOK)
	runCLI(t, env, "acquire", "other", "--owner", "z", "--ttl", "1h").want(t, exitOK)
	lines := strings.Split(runCLI(t, env, "history").want(t, exitOK).out, "\n")
	for i, want := range []string{`NAME +OWNER +TOKEN +SINCE +UNTIL +HELD +END +WAITED +OUTCOME`, `job +x +` + first + ` +2.* 2.*s +broken +- +-`, `job +y +\d+ +2.* - .*s +- +.*s +-`, `other +z +\d+ .*`, ``} {
		if !regexp.MustCompile("^" + want + "$").MatchString(lines[i]) {
			t.Errorf("line %d of the history: %q, want %s", i, lines[i], want)
		}
	}
	all, _ := runCLI(t, env, "history", "job", "--since", "1h", "-o", "json").want(t, exitOK).parseJSON(t)["holdings"].([]any)
	oldest, _ := all[0].(map[string]any)
	if now := float64(time.Now().UnixMilli()); len(all) != 2 || oldest["end"] != "broken" || oldest["since"].(float64) > now || oldest["until"].(float64) < began {
		t.Errorf("history as JSON: %v, want two grants with their times", all)
	}
	if all, _ := runCLI(t, env, "history", "job", "--since", "1ns", "-o", "json").want(t, exitOK).parseJSON(t)["holdings"].([]any); len(all) != 1 {
		t.Errorf("history --since 1ns: %v, want only the live grant", all)
	}
	runCLI(t, env, "history", "--since", "-1s").want(t, exitUsage, "since")

	got := runCLI(t, env, "why", "job").want(t, exitOK).out
	if !regexp.MustCompile(`^Lease "job" is held by y with token \d+. It was acquired at 2.* \(\d+[sm] ago\). The holder waited .*s for it, until an operator broke the grant of x. There are no waiters.\n$`).MatchString(got) {
		t.Errorf("why: %q", got)
	}
	if v := runCLI(t, env, "why", "nothing", "-o", "json").want(t, exitOK).parseJSON(t); v["owner"] != "" || v["why"] != `Lease "nothing" is free: it has no waiters and does not appear in the history.` {
		t.Errorf("why as JSON: %v", v)
	}
}
