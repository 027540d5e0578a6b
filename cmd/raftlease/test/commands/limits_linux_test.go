package commands_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/transport/secure"
)

// fileReader is a command line that reads the file FILE.
type fileReader string

// newFileReaders returns a command line for each kind of credential file.
func newFileReaders(t *testing.T) []fileReader {
	env := map[string]string{"RAFTLEASE_SECRET": secure.New()}
	good := clitest.WriteTempFile(t, "good.pem", clitest.Run(t, env, "secret", "--curl").Want(t, cli.ExitOK).Out, 0o600)
	addr := loopback.Addr(t) // nothing listens there
	expand := strings.NewReplacer("GOOD", good, "ADDR", addr, "DIR", t.TempDir())
	var readers []fileReader
	for _, line := range []string{
		"ls --addr ADDR --secret-file FILE",
		"run job --addr ADDR --secret-file FILE -- true",
		"secret --client --secret-file FILE",
		"ls --addr ADDR --tls-name n --tls-cert FILE --tls-key GOOD --tls-ca GOOD",
		"watch --addr ADDR --tls-name n --tls-cert GOOD --tls-key FILE --tls-ca GOOD",
		"node --dir DIR --listen ADDR --cluster alone --tls-name n --tls-cert GOOD --tls-key GOOD --tls-ca FILE",
		"ls --store mysql://u@ADDR/d?ssl-ca=FILE",
		"ls --store mysql://u@ADDR/d?ssl-cert=FILE&ssl-key=GOOD",
		"node --dir DIR --listen ADDR --cluster mysql://u@ADDR/d?ssl-cert=GOOD&ssl-key=FILE#c",
	} {
		readers = append(readers, fileReader(expand.Replace(line)))
	}
	return readers
}

func (r fileReader) args(file string) []string {
	return strings.Fields(strings.ReplaceAll(string(r), "FILE", file))
}

// maxMemoryKiB caps the memory of a command in wantRefused. The race detector needs more address space than any cap allows.
const maxMemoryKiB = 1 << 20

// wantRefused checks that a command line fails with the given message, within the harness's time limit and in a small
// part of the memory that its input would fill.
func wantRefused(t *testing.T, code int, want string, args ...string) {
	t.Helper()
	cmd := clitest.NewCmd(t, args...)
	if build, _ := debug.ReadBuildInfo(); !slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", fmt.Sprintf(`ulimit -d %d && exec "$@"`, maxMemoryKiB), "sh"}, cmd.Args...)
	}
	out, err := cmd.CombinedOutput()
	exit, _ := errors.AsType[*exec.ExitError](err)
	if exit == nil || exit.ExitCode() != code || !strings.Contains(string(out), want) || strings.Contains(string(out), "chmod") {
		t.Errorf("%.200q: got %v, want the exit code %d and %q:\n%.500s", args, err, code, want, out)
	}
}

// These are the command's limits in the section "Files and other input" of docs/reference/limits.md.
func TestLimits_OversizedInputIsRefused(t *testing.T) {
	clitest.SkipIfShort(t, "starts many commands")
	t.Parallel()
	huge := clitest.WriteTempFile(t, "huge", "", 0o600)
	if err := os.Truncate(huge, 4<<30); err != nil {
		t.Fatal(err)
	}
	for _, r := range newFileReaders(t) {
		wantRefused(t, cli.ExitUsage, "larger than the limit of 4 MiB", r.args(huge)...)
		for file, want := range map[string]string{"/dev/zero": "is a device", "/dev/null": "is a device", t.TempDir(): "is a directory"} {
			wantRefused(t, cli.ExitUsage, want, r.args(file)...)
		}
	}
	wantRefused(t, cli.ExitUsage, "larger than the limit of 1 MiB", "auth", "check", "x", "--as", "c", "--rules", huge)
	wantRefused(t, cli.ExitUsage, "not a regular file", "auth", "check", "x", "--as", "c", "--rules", "/dev/zero")

	addr := loopback.Addr(t)
	for _, file := range []string{huge, "/dev/zero"} {
		wantRefused(t, cli.ExitUsage, "larger than the limit of 64 KiB", "put", "x", "--owner", "o", "--token", "1", "--addr", addr, "--file", file)
		wantRefused(t, cli.ExitFailed, "not a raftlease backup", "snapshot", "inspect", file)
	}
	wantRefused(t, cli.ExitUsage, "1 to 10000", "bench", "--addr", addr, "--workers", "1000000000", "--names", "1000000000")
	wantRefused(t, cli.ExitUsage, "at most 100", "node", "--dir", t.TempDir(), "--listen", addr, "--cluster", "founders:"+strings.Repeat(addr+",", 5000))
}

func newNamedPipe(t *testing.T) string {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLimits_PipeWithoutAWriterIsRefused(t *testing.T) {
	clitest.SkipIfShort(t, "waits for a writer")
	t.Parallel()
	var commands []*clitest.Process
	for _, r := range newFileReaders(t) {
		commands = append(commands, clitest.Start(t, r.args(newNamedPipe(t))...))
	}
	for _, command := range commands {
		command.WantExit(cli.ExitUsage, "is a pipe to which nothing was written within 5s")
	}
}

func TestLimits_SignalEndsTheWaitForAPipe(t *testing.T) {
	clitest.SkipIfShort(t, "starts many commands")
	t.Parallel()
	put := fileReader("put x --owner o --token 1 --file FILE --addr " + loopback.Addr(t))
	for _, r := range append(newFileReaders(t), put) {
		pipe := newNamedPipe(t)
		command := process.Start(t, clitest.NewCmd(t, r.args(pipe)...))
		var writer *os.File
		clitest.WaitUntil(t, string(r)+" opens the pipe", func() bool {
			writer, _ = os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0) // fails without a reader
			return writer != nil
		})
		command.Signal(syscall.SIGINT)
		if code := command.Wait(); code == cli.ExitOK || !strings.Contains(command.Log(), "interrupted") {
			t.Errorf("%s: exit code %d: %s", r, code, command.Log())
		}
		writer.Close()
	}
}
