package run_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

// startWithStderr starts a raftlease command line with stderr, which it closes in this process.
func startWithStderr(t *testing.T, stderr *os.File, args ...string) *exec.Cmd {
	t.Helper()
	cmd := clitest.NewCmd(t, args...)
	cmd.Stderr = stderr
	if err := errors.Join(cmd.Start(), stderr.Close()); err != nil {
		t.Fatal(err)
	}
	return cmd
}

func awaitFile(t *testing.T, path string) {
	t.Helper()
	clitest.WaitUntil(t, path+" exists", func() bool {
		_, err := os.Stat(path)
		return err == nil
	})
}

// The message about a background process cannot be written. The lease is released all the same.
func TestRun_ReleasesWhileStderrIsBlocked(t *testing.T) {
	clitest.SkipIfShort(t, "waits for a blocked write")
	t.Parallel()
	addr, started := clitest.OpenSingleNode(t), filepath.Join(t.TempDir(), "started")
	_, write := clitest.FullPipe(t)
	startWithStderr(t, write, "run", "job", "--addr", addr, "--ttl", "1h", "--", "sh", "-c", `sleep 600 & : >"$0"`, started)
	awaitFile(t, started)
	startRun(t, "job", "--addr", addr, "--", "true").WantExit(cli.ExitOK)
}

// The message about a killed keeper cannot be written, because its reader is stuck or has exited.
func TestRun_OnLostRunsWithoutStderr(t *testing.T) {
	clitest.SkipIfShort(t, "waits for a blocked write")
	t.Parallel()
	for _, readerExits := range []bool{false, true} {
		lost := filepath.Join(t.TempDir(), "lost")
		read, write := clitest.FullPipe(t)
		if readerExits {
			read.Close()
		}
		startWithStderr(t, write, "run", "job", "--addr", clitest.OpenSingleNode(t), "--ttl", "1h", "--on-lost", "touch "+lost, "--",
			"sh", "-c", "kill -9 $PPID; sleep 600")
		awaitFile(t, lost)
	}
}

func TestNode_OutlivesTheReaderOfItsLog(t *testing.T) {
	read, write := clitest.FullPipe(t)
	read.Close()
	addr := loopback.Addr(t)
	cmd := startWithStderr(t, write, "node", "--dir", t.TempDir(), "--listen", addr, "--cluster", "alone")
	clitest.Run(t, nil, "--addr", addr, "--timeout", (clitest.HangTimeout/2).String(), "ls").Want(t, cli.ExitOK)
	if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
		t.Error(err)
	}
}

// An upgrade removes the directory of the executable while the command stays running.
func TestRunCron_OutlivesItsExecutable(t *testing.T) {
	clitest.SkipIfShort(t, "waits for scheduled times")
	t.Parallel()
	dir, ran := t.TempDir(), filepath.Join(t.TempDir(), "ran")
	cmd := clitest.NewCmd(t, "run", "job", "--addr", clitest.OpenSingleNode(t), "--cron", "@every 1s", "--", "touch", ran)
	installed := filepath.Join(dir, "raftlease")
	if err := exec.Command("cp", cmd.Path, installed).Run(); err != nil {
		t.Fatal(err)
	}
	cmd.Path = installed
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	awaitFile(t, ran)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	for range 2 { // one run may have started before the removal
		if err := os.Remove(ran); err != nil {
			t.Fatal(err)
		}
		awaitFile(t, ran)
	}
}
