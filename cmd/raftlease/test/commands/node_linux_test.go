package commands_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

// A node whose stderr is blocked still serves requests, and closes on SIGTERM. The blocked log then keeps the process
// alive. That lets the test also check that a duplicate signal, such as timeout(1) sends, does no harm.
func TestNode_ClosesWhileStderrIsBlocked(t *testing.T) {
	read, write := clitest.FullPipe(t)
	addr := loopback.Addr(t)
	cmd := clitest.NewCmd(t, "node", "--dir", t.TempDir(), "--listen", addr, "--cluster", "alone", "--http", loopback.Addr(t))
	cmd.Stderr = write
	if err := errors.Join(cmd.Start(), write.Close()); err != nil {
		t.Fatal(err)
	}
	clitest.Run(t, nil, "--addr", addr, "ls").Want(t, cli.ExitOK)
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	clitest.WaitUntil(t, "the node has closed its port", func() bool {
		ln, err := net.Listen("tcp", addr)
		return err == nil && ln.Close() == nil
	})
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	clitest.WaitUntil(t, "the second signal is delivered", func() bool {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
		return err != nil || strings.Contains(string(status), "ShdPnd:\t0000000000000000")
	})
	_, _ = io.Copy(io.Discard, read)
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// A unit sends SIGHUP for a reload, and with Restart=on-failure it does not restart a command that has exited with 0.
func TestCommand_ServersExitWith129AfterSIGHUP(t *testing.T) {
	t.Parallel()
	for signal, code := range map[syscall.Signal]int{syscall.SIGHUP: 129, syscall.SIGTERM: cli.ExitOK} {
		addr := loopback.Addr(t)
		node := clitest.Start(t, "node", "--dir", t.TempDir(), "--listen", addr, "--cluster", "alone")
		node.AwaitStderr("node is ready")
		for _, args := range [][]string{{"watch", "-o", "json"}, {"jobs", "serve", "--listen", loopback.Addr(t)}} {
			server := clitest.Start(t, append(args, "--addr", addr)...)
			server.ReadLine()
			server.Signal(signal)
			server.WantExit(code)
		}
		node.Signal(signal)
		node.WantExit(code, "closing node")
	}
}
