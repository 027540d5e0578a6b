package main

import (
	"strings"
	"testing"
)

func TestCommand_SQLSeal(t *testing.T) {
	t.Chdir(t.TempDir())
	env := map[string]string{"RAFTLEASE_STORE": "sqlite:leases.db"}
	runCLI(t, env, "sql", "create").want(t, exitOK)
	runCLI(t, env, "sql", "seal", "--table", "other").want(t, exitUnavailable, "table is missing")
	putAndRelease(t, env, "job", "row 7")
	if r := runCLI(t, env, "sql", "seal").want(t, exitOK); r.err != "" || !strings.Contains(r.out, "is sealed") {
		t.Errorf("stdout %q and stderr %q, want a confirmation and no warning", r.out, r.err)
	}

	runCLI(t, env, "acquire", "job", "--owner", "x").want(t, exitUnavailable, "was sealed", "raftlease sql unseal")
	if got := runCLI(t, env, "sql", "check", "-o", "json").want(t, exitUnavailable).out; !strings.Contains(got, `"sealed": true`) {
		t.Errorf("sql check does not report the seal: %s", got)
	}
	if got := runCLI(t, env, "get", "job").want(t, exitOK).out; !strings.Contains(got, "row 7") {
		t.Errorf("get: %s", got)
	}
	runCLI(t, env, "snapshot", "save", "backup").want(t, exitOK)
	runCLI(t, env, "snapshot", "restore", "backup", "--wait", "1h").want(t, exitUnavailable, "was sealed")

	if got := runCLI(t, env, "sql", "unseal", "-o", "json").want(t, exitOK).parseJSON(t); got["sealed"] != false || got["table"] != "raftlease" {
		t.Errorf("unseal: %v", got)
	}
	mustAcquire(t, env, "job", "x")
	runCLI(t, env, "sql", "seal").want(t, exitOK, "warning", "1 held lease")
}
