package commands_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/boltstore"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/cli"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/commands"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
)

// createFiles creates a small file at each path, or a directory if the path ends with a slash.
func createFiles(t *testing.T, paths ...string) {
	t.Helper()
	for _, path := range paths {
		dir, name := filepath.Split(path)
		err := os.MkdirAll(dir+".", 0o700)
		if err == nil && name != "" {
			err = os.WriteFile(path, []byte("a backup that was compressed in place"), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// enterDirectoryWithBackup changes to a new directory with the store app.db, its backup app.backup, and the data directory
// "node" that was restored from it. It returns the environment that selects the store.
func enterDirectoryWithBackup(t *testing.T) (env map[string]string) {
	t.Chdir(t.TempDir())
	env = map[string]string{"RAFTLEASE_STORE": "sqlite:app.db"}
	clitest.Run(t, env, "sql", "create").Want(t, cli.ExitOK)
	clitest.Run(t, env, "snapshot", "save", "app.backup").Want(t, cli.ExitOK)
	clitest.Run(t, env, "snapshot", "restore", "app.backup", "--dir", "node", "--wait", "1m").Want(t, cli.ExitOK)
	return env
}

func TestSnapshotSave_ReplacesNoStore(t *testing.T) {
	env := enterDirectoryWithBackup(t)
	node, err := raftlease.Open(raftlease.Config{ID: "a", Dir: "bolt", Listen: loopback.Addr(t), Cluster: raftlease.Alone(), LogStore: boltstore.New()})
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	snapshots, _ := filepath.Glob("node/snapshots/*")
	if err := os.Symlink("node/journal", "link"); err != nil || len(snapshots) != 1 {
		t.Fatalf("the node has the snapshots %v, and the link failed with %v", snapshots, err)
	}
	createFiles(t, "secret", "old.gz", "backups/raft.db", "backups/other.db-wal")
	env["RAFTLEASE_SECRET_FILE"] = "secret"
	for _, path := range []string{
		"app.db", "app.db-wal", "app.db-shm", "node/raft.db", "node/journal", "link", snapshots[0], "bolt/raft-boltdb.db", "./secret",
	} {
		before, _ := os.ReadFile(path) // SQLite's other files exist only while it is open
		clitest.Run(t, env, "snapshot", "save", path).Want(t, cli.ExitUsage, "the backup would replace it")
		if after, _ := os.ReadFile(path); string(after) != string(before) {
			t.Errorf("the backup has replaced %s", path)
		}
	}
	for _, path := range []string{"app.backup", "old.gz", "node/own.backup", "backups/raft.db", "backups/journal", "backups/other.db-wal"} {
		for range 2 {
			clitest.Run(t, env, "snapshot", "save", path).Want(t, cli.ExitOK)
		}
	}
}

func TestSnapshotRestore_WarnsOfOtherFiles(t *testing.T) {
	env := enterDirectoryWithBackup(t)
	createFiles(t, "lib/orders/", "volume/lost+found/", "volume/.snapshot/", "kept/damaged/", "kept/discarded-1-a-7.backup", "kept/old.backup", "kept/old.backup.gz", "uploaded/")
	clitest.Run(t, env, "snapshot", "save", "uploaded/monday").Want(t, cli.ExitOK)
	clitest.Run(t, env, "snapshot", "restore", "app.backup", "--dir", "lib/", "--wait", "1m").Want(t, cli.ExitOK, "warning", `such as "orders"`)
	for _, dir := range []string{"missing", "volume", "kept", "uploaded"} {
		if got := clitest.Run(t, env, "snapshot", "restore", "uploaded/monday", "--dir", dir, "--wait", "1m").Want(t, cli.ExitOK); strings.Contains(got.Err, "warning") {
			t.Errorf("%s: %s", dir, got.Err)
		}
	}
}

// onAccess is a stream that calls itself at each read or write. A read then reports the end of the input.
type onAccess func()

func (f onAccess) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func (f onAccess) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// A signal cancels the context of a command. Here it comes while the command waits for input that never arrives.
func TestCommand_EndsWhileItWaitsForInput(t *testing.T) {
	enterDirectoryWithBackup(t)
	for _, args := range []string{
		"snapshot inspect -",
		"snapshot restore - --dir new --wait 1m",
		"put job --owner a --token 1 --store sqlite:app.db",
	} {
		ctx, signal := context.WithCancel(t.Context())
		testCtx, giveUp := context.WithTimeout(t.Context(), clitest.HangTimeout)
		defer giveUp()
		var out strings.Builder
		silent := onAccess(func() {
			signal()
			<-testCtx.Done()
		})
		code := cli.Run(ctx, commands.All, strings.Fields(args), cli.Streams{In: silent, Out: &out, Err: &out}, noVariable)
		if code != cli.ExitFailed || testCtx.Err() != nil || !strings.Contains(out.String(), "context canceled") {
			t.Fatalf("%s: exit code %d after a signal, and the wait for input ended with %v: %s", args, code, testCtx.Err(), &out)
		}
	}
}

// The other end of a named pipe is never opened.
func TestSnapshot_EndsWhileItWaitsOnAPipe(t *testing.T) {
	enterDirectoryWithBackup(t)
	for i, args := range []string{
		"snapshot save %s --store sqlite:app.db",
		"snapshot inspect %s",
		"snapshot inspect app.backup %s node",
		"snapshot restore %s --dir new --wait 1m",
	} {
		pipe := fmt.Sprint("pipe", i)
		noError(t, syscall.Mkfifo(pipe, 0o600))
		ctx, signal := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, signal) // a signal before the wait ends the command too
		var out strings.Builder
		code := cli.Run(ctx, commands.All, strings.Fields(fmt.Sprintf(args, pipe)), cli.Streams{Out: &out, Err: &out}, noVariable)
		if code == cli.ExitOK || !strings.Contains(out.String(), "canceled") {
			t.Errorf("%s: exit code %d after a signal: %s", args, code, &out)
		}
		otherEnd, err := os.OpenFile(pipe, os.O_RDWR, 0) // ends the command's goroutine
		noError(t, err)
		noError(t, otherEnd.Close())
	}
}

// Lease data can hold secrets, so no file that the commands fill is open to other users, whatever the umask.
func TestSnapshot_FilesArePrivate(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	env := enterDirectoryWithBackup(t)
	redirected, err := os.Create("redirected")
	noError(t, err)
	defer redirected.Close()
	args := strings.Fields("snapshot save - --store sqlite:app.db")
	if code := cli.Run(t.Context(), commands.All, args, cli.Streams{Out: redirected, Err: io.Discard}, noVariable); code != cli.ExitOK {
		t.Fatalf("exit code %d", code)
	}
	clitest.Run(t, env, "snapshot", "restore", "redirected", "--store", "sqlite:restored.db", "--wait", "1ms").Want(t, cli.ExitOK)
	for _, path := range []string{"app.backup", "redirected", "restored.db", "node", "node/raft.db"} {
		info, err := os.Stat(path)
		noError(t, err)
		if info.Mode()&0o007 != 0 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
	}
}

// A restore creates the table before it waits for the old leases, and writes the data afterwards.
func TestSnapshotRestore_InterruptedSaysThatTheTableIsEmpty(t *testing.T) {
	enterDirectoryWithBackup(t)
	ctx, signal := context.WithCancel(t.Context())
	defer signal()
	var out strings.Builder
	args := strings.Fields("snapshot restore app.backup --store sqlite:app.db --table new --wait 1h -o json")
	code := cli.Run(ctx, commands.All, args, cli.Streams{Out: &out, Err: onAccess(signal)}, noVariable)
	if code == cli.ExitOK || !strings.Contains(out.String(), "no data was restored, and if the table was missing, it may now exist and be empty") {
		t.Errorf("exit code %d and %s", code, &out)
	}
}

func noVariable(string) (string, bool) { return "", false }
