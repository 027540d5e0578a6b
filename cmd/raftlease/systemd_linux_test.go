package main

import (
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/test/loopback"
)

// systemd hears from a node when it has started, that it lives, and that it stops.
func TestCommand_NodeUnderSystemd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	socket := filepath.Join(dir, "notify")
	heard, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer heard.Close()
	node := start(t, "node", "--dir", filepath.Join(dir, "data"), "--listen", loopback.Addr(t), "--cluster", "alone")
	node.Env = append(node.Env, "NOTIFY_SOCKET="+socket, "WATCHDOG_USEC=300000")
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	expect := func(want string) {
		t.Helper()
		b := make([]byte, 100)
		for {
			if err := heard.SetReadDeadline(time.Now().Add(patience)); err != nil {
				t.Fatal(err)
			}
			n, err := heard.Read(b)
			if err != nil {
				t.Fatalf("want %s: %v", want, err)
			}
			if string(b[:n]) == want {
				return
			}
			if string(b[:n]) != "WATCHDOG=1" {
				t.Fatalf("heard %s, want %s", b[:n], want)
			}
		}
	}
	expect("READY=1")
	expect("WATCHDOG=1")
	expect("WATCHDOG=1")
	if err := node.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	expect("STOPPING=1")
	if err := node.Wait(); err != nil {
		t.Error(err)
	}
}
