package commands_test

import (
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
)

// A node notifies systemd that it has started, that it is alive, and that it is stopping.
func TestCommand_NodeUnderSystemd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	socket := filepath.Join(dir, "notify")
	notifications, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer notifications.Close()
	cmd := clitest.NewCmd(t, "node", "--dir", filepath.Join(dir, "data"), "--listen", loopback.Addr(t), "--cluster", "alone")
	cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+socket, "WATCHDOG_USEC=300000")
	node := process.Start(t, cmd)
	expect := func(want string) {
		t.Helper()
		b := make([]byte, 100)
		for {
			if err := notifications.SetReadDeadline(time.Now().Add(clitest.HangTimeout)); err != nil {
				t.Fatal(err)
			}
			n, err := notifications.Read(b)
			if err != nil {
				t.Fatalf("want %s: %v", want, err)
			}
			if string(b[:n]) == want {
				return
			}
			if string(b[:n]) != "WATCHDOG=1" {
				t.Fatalf("received %s, want %s", b[:n], want)
			}
		}
	}
	expect("READY=1")
	expect("WATCHDOG=1")
	expect("WATCHDOG=1")
	node.Signal(syscall.SIGTERM)
	expect("STOPPING=1")
	node.WantExit(cli.ExitOK)
}
