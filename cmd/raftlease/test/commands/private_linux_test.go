package commands_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/clitest"
	"github.com/raftlease/raftlease/transport/secure"
)

// The command takes the access of other users from a file that it fills with credentials, and from no other.
func TestSecret_RedirectedOutputIsPrivate(t *testing.T) {
	for script, want := range map[string]os.FileMode{
		`"$0" secret >file`:                         0o640,
		`"$0" secret -o json >file`:                 0o640,
		`"$0" secret --operator >file`:              0o640,
		`"$0" secret --curl >file`:                  0o640,
		`umask 077; "$0" secret >file`:              0o600,
		`echo log >file; "$0" secret >>file`:        0o644,
		`! "$0" secret only-for-clients >file 2>&1`: 0o644,
	} {
		command := clitest.NewCmd(t)
		shell := exec.CommandContext(t.Context(), "sh", "-c", "umask 022; "+script, command.Path)
		shell.Dir, shell.Env = t.TempDir(), append(command.Env, "RAFTLEASE_SECRET="+secure.New())
		if out, err := shell.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		s, err := os.Stat(filepath.Join(shell.Dir, "file"))
		if err != nil {
			t.Fatal(err)
		}
		if s.Mode() != want {
			t.Errorf("%s: the file has the mode %v, want %v", script, s.Mode(), want)
		}
	}
}
