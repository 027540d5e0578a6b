package commands_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

func TestCommand_WhyBeforeTheClusterHasFormed(t *testing.T) {
	t.Parallel()
	addr, absent := loopback.Addr(t), loopback.Addr(t)
	n, err := raftlease.Open(raftlease.Config{
		ID: "a", Dir: t.TempDir(), Listen: addr, Cluster: raftlease.Founders(addr, absent), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if got := clitest.Run(t, nil, "why", "job", "--addr", addr).Want(t, cli.ExitOK).Out; !strings.Contains(got, "has not joined a cluster yet") {
		t.Errorf("why: %q", got)
	}
}
