package commands_test

import (
	"strings"
	"testing"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

func TestCommand_RejectsBadInput(t *testing.T) {
	clitest.Run(t, nil, "acquire").Want(t, cli.ExitUsage)
	clitest.Run(t, nil, "nonsense").Want(t, cli.ExitUsage, "nonsense")
	clitest.Run(t, nil, "ls", "--no-such-flag").Want(t, cli.ExitUsage, "no-such-flag")
	clitest.Run(t, nil, "ls", "-o", "yaml").Want(t, cli.ExitUsage, "json")
	clitest.Run(t, map[string]string{"RAFTLEASE_TIMEOUT": "soon"}, "ls").Want(t, cli.ExitUsage, "RAFTLEASE_TIMEOUT")
	clitest.Run(t, nil, "acquire", "a\nb", "--owner", "x").Want(t, cli.ExitUsage, "NAME")
	clitest.Run(t, nil, "acquire", "a", "--owner", "x", "--ttl", "1ns").Want(t, cli.ExitUsage, "ttl")
	unreachable := loopback.Addr(t)
	clitest.Run(t, nil, "--addr", unreachable, "--timeout", "300ms", "ls").Want(t, cli.ExitUnavailable, unreachable)
}

func TestCommand_Version(t *testing.T) {
	if r := clitest.Run(t, nil, "version").Want(t, cli.ExitOK); !strings.Contains(r.Out, raftlease.Version) {
		t.Errorf("version: %s", r.Out)
	}
}
