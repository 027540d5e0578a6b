package raftstore

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestDirectory_IsPrivate(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no permission bits")
	}
	dir := filepath.Join(t.TempDir(), "data")
	expect := func(when string, want map[string]fs.FileMode) {
		t.Helper()
		for name, mode := range want {
			s, err := os.Stat(filepath.Join(dir, name))
			must(t, err)
			if s.Mode().Perm() != mode {
				t.Errorf("%s: %q has mode %04o, want %04o", when, name, s.Mode().Perm(), mode)
			}
		}
	}
	mustClose(t, mustOpen(t, Directory(dir), Options{}))
	expect("new", map[string]fs.FileMode{"": 0o700, dbFile: 0o600, snapshotDir: 0o700})

	s := mustOpen(t, Directory(dir), Options{})
	takeSnapshot(t, s, 1, "state")
	state := filepath.Join(snapshotDir, s.snaps.newest().ID)
	must(t, s.Close(), os.Chmod(dir, 0o777), os.Chmod(filepath.Join(dir, state), 0o666))
	mustClose(t, mustOpen(t, Directory(dir), Options{}))
	expect("world-writable", map[string]fs.FileMode{"": 0o700, state: 0o600})

	must(t, os.Chmod(dir, 0o777|fs.ModeSticky))
	mustClose(t, mustOpen(t, Directory(dir), Options{}))
	expect("shared on purpose", map[string]fs.FileMode{"": 0o777})

	// A directory that also has unrelated files keeps its mode, and those files keep theirs.
	must(t, os.WriteFile(filepath.Join(dir, "other"), nil, 0o600))
	for _, name := range []string{"", dbFile, snapshotDir, "other"} {
		must(t, os.Chmod(filepath.Join(dir, name), 0o755))
	}
	mustClose(t, mustOpen(t, Directory(dir), Options{}))
	expect("opened again", map[string]fs.FileMode{"": 0o755, dbFile: 0o600, snapshotDir: 0o700, "other": 0o755})

	for mode, want := range map[fs.FileMode]bool{0o755: false, 0o777: true, 0o777 | fs.ModeSticky: false} {
		must(t, os.Chmod(dir, mode))
		if got := IsWorldWritable(dir); got != want {
			t.Errorf("mode %v: world-writable is %v, want %v", mode, got, want)
		}
	}
}
