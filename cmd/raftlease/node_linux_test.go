package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/raftlease/raftlease/test/loopback"
)

// fullPipe returns a pipe on which every write blocks until the read end is drained.
func fullPipe(t *testing.T) (read, write *os.File) {
	t.Helper()
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { read.Close() })
	size, err := unix.FcntlInt(write.Fd(), unix.F_GETPIPE_SZ, 0)
	if err == nil {
		_, err = write.Write(make([]byte, size))
	}
	if err != nil {
		t.Fatal(err)
	}
	return read, write
}

// A node whose stderr is blocked still serves requests, and closes on SIGTERM. The blocked log then keeps the process
// alive. That lets the test also check that a duplicate signal, such as timeout(1) sends, does no harm.
func TestNode_ClosesWhileStderrIsBlocked(t *testing.T) {
	read, write := fullPipe(t)
	addr := loopback.Addr(t)
	cmd := newProcess(t, "node", "--dir", t.TempDir(), "--listen", addr, "--cluster", "alone", "--http", loopback.Addr(t))
	cmd.Stderr = write
	if err := errors.Join(cmd.Start(), write.Close()); err != nil {
		t.Fatal(err)
	}
	runCLI(t, nil, "--addr", addr, "ls").want(t, exitOK)
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the node has closed its port", func() bool {
		ln, err := net.Listen("tcp", addr)
		return err == nil && ln.Close() == nil
	})
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "the second signal is delivered", func() bool {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
		return err != nil || strings.Contains(string(status), "ShdPnd:\t0000000000000000")
	})
	_, _ = io.Copy(io.Discard, read)
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}
