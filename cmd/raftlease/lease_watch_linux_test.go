package main

import (
	"syscall"
	"testing"
)

func TestWatch_PrintsOneLinePerEvent(t *testing.T) {
	t.Parallel()
	addr := openSingleNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	r := startCLI(t, "watch", "--addr", addr, "-o", "json")
	kind := func(want string) {
		t.Helper()
		if got := (cliResult{out: r.readLine()}).parseJSON(t)["kind"]; got != want {
			t.Errorf("event %v, want %s", got, want)
		}
	}
	kind("synced")
	token := mustAcquire(t, env, "job", "x")
	kind("granted")
	runCLI(t, env, "put", "job", "--owner", "x", "--token", token, "--data", "two\nlines").want(t, exitOK)
	kind("data")
	runCLI(t, env, "release", "job", "--owner", "x", "--token", token).want(t, exitOK)
	kind("released")
	r.signal(syscall.SIGINT)
	r.wantExit(exitOK)
}
