package database

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestIsMountPoint(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has mountinfo")
	}
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	for _, name := range []string{"my leases.db", "other.db"} {
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("my leases.db", "link.db"); err != nil {
		t.Fatal(err)
	}
	mountinfo := "30 1 8:1 /data " + dir + " rw - ext4 /dev/sda1 rw\n" +
		"31 30 8:1 " + dir + "/other.db " + dir + `/my\040leases.db rw - ext4 /dev/sda1 rw` + "\n"
	for path, want := range map[string]bool{
		"my leases.db": true, dir + "/my leases.db": true, "link.db": true, "other.db": false, "missing.db": false, dir: false,
	} {
		if got := isMountPoint(mountinfo, path); got != want {
			t.Errorf("%s: got %t, want %t", path, got, want)
		}
	}
}
