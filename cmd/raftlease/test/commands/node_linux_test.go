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
