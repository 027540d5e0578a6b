package commands_test

import (
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
)

func TestWatch_PrintsOneLinePerEvent(t *testing.T) {
	t.Parallel()
	addr := clitest.OpenSingleNode(t)
	env := map[string]string{"RAFTLEASE_ADDR": addr}
	r := clitest.Start(t, "watch", "--addr", addr, "-o", "json")
	kind := func(want string) {
		t.Helper()
		if got := (clitest.Result{Out: r.ReadLine()}).ParseJSON(t)["kind"]; got != want {
			t.Errorf("event %v, want %s", got, want)
		}
	}
	kind("synced")
	token := clitest.MustAcquire(t, env, "job", "x")
	kind("granted")
	clitest.Run(t, env, "put", "job", "--owner", "x", "--token", token, "--data", "two\nlines").Want(t, cli.ExitOK)
	kind("data")
	clitest.Run(t, env, "release", "job", "--owner", "x", "--token", token).Want(t, cli.ExitOK)
	kind("released")
	r.Signal(syscall.SIGINT)
	r.WantExit(cli.ExitOK)
}
