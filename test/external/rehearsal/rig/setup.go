package rig

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/servers"
)

// Repository is the root of the working tree, relative to the directory of a rehearsal.
const Repository = "../../../.."

// Postgres starts a server that ends with the test.
func Postgres(t *testing.T, settings ...string) *servers.Server {
	server := servers.Require(t, func() (*servers.Server, error) { return servers.Postgres(settings...) })
	t.Cleanup(func() { server.Close() })
	return server
}

// Founders returns three unused addresses.
func Founders(t *testing.T) []string {
	return []string{loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)}
}

// OnBothStores builds the command, and runs rehearse in the subtests "raft" and "postgres".
func OnBothStores(t *testing.T, rehearse func(*testing.T, *Service)) {
	program := process.Build(t)
	run := func(t *testing.T, store Store) {
		s := NewService(t, store)
		s.Program = program
		rehearse(t, s)
	}
	t.Run("raft", func(t *testing.T) { run(t, Store{Founders: Founders(t)}) })
	t.Run("postgres", func(t *testing.T) { run(t, Store{DSN: Postgres(t).DSN}) })
}

// CheckOut returns a temporary directory with the source of a commit.
func CheckOut(t *testing.T, commit string) string {
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	Execute(t, "git", "-C", Repository, "archive", "-o", archive, commit)
	Execute(t, "tar", "-xf", archive, "-C", source)
	return source
}

// Execute runs a program, and ends the test if it fails.
func Execute(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", program, args, err, out)
	}
}

// Must ends the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
