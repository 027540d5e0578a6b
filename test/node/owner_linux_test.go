package node

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/boltstore"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
)

const serviceUser, newServiceUser, serviceGroup = 61001, 61002, 61003

// sharedTempDir returns a temporary directory that belongs to root, and that every user can enter.
func sharedTempDir(t *testing.T) string {
	if os.Geteuid() != 0 {
		t.Skip("needs root, to act as other users")
	}
	dir := t.TempDir()
	noError(t, os.Chmod(dir, 0o755), os.Chmod(filepath.Dir(dir), 0o755))
	return dir
}

// asUser runs f with the effective user ID uid and the group serviceGroup. The change affects the whole process.
func asUser(t *testing.T, uid int, f func()) {
	defer func() { noError(t, syscall.Seteuid(0), syscall.Setegid(0)) }()
	noError(t, syscall.Setegid(serviceGroup), syscall.Seteuid(uid))
	f()
}

// runNodeAsUser starts a single node on dir as a user, calls f, and closes the node.
func runNodeAsUser(t *testing.T, uid int, dir string, logStore raftlease.LogStore, f func(*testing.T, *raftlease.Node)) (err error) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		sleepToPresent()
		time.Sleep(time.Hour)
		cfg := c.Config("a")
		cfg.Dir, cfg.LogStore = dir, logStore
		asUser(t, uid, func() {
			var n *raftlease.Node
			n, err = c.OpenConfig(cfg)
			if err == nil {
				defer n.Close()
				f(t, n)
			}
		})
	})
	return err
}

func goldenBackup(t *testing.T) *bytes.Reader {
	b, err := os.ReadFile("testdata/v0.1.0.backup")
	noError(t, err)
	return bytes.NewReader(b)
}

func eachFile(t *testing.T, dir string, f func(path string, info fs.FileInfo) error) {
	t.Helper()
	noError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		return f(path, info)
	}))
}

func assertOwnedByServiceUser(t *testing.T, dir string) {
	t.Helper()
	eachFile(t, dir, func(path string, info fs.FileInfo) error {
		if s := info.Sys().(*syscall.Stat_t); s.Uid != serviceUser || s.Gid != serviceGroup {
			t.Errorf("%s belongs to %d:%d, want %d:%d", path, s.Uid, s.Gid, serviceUser, serviceGroup)
		}
		return nil
	})
}

func TestRestore_AsRootLeavesFilesToTheOwner(t *testing.T) {
	for _, below := range []string{".", "missing/too"} {
		home := filepath.Join(sharedTempDir(t), "home")
		noError(t, os.Mkdir(home, 0o700), os.Chown(home, serviceUser, serviceGroup))
		_, err := raftlease.RestoreSnapshot(filepath.Join(home, below), goldenBackup(t), time.Hour)
		noError(t, err)
		assertOwnedByServiceUser(t, home)
	}
}

func TestRecover_AsRootLeavesFilesToTheOwner(t *testing.T) {
	for _, logStore := range []raftlease.LogStore{{}, boltstore.New()} {
		dir := sharedTempDir(t) // owned by root, like the top directory of a volume
		noError(t, os.Chmod(dir, 0o777))
		noError(t, runNodeAsUser(t, serviceUser, dir, logStore, func(t *testing.T, n *raftlease.Node) {
			putData(t, n, nodetest.Acquire(t, n, "kept", "owner"), "data")
		}))
		noError(t, os.Remove(filepath.Join(dir, "snapshots")))
		_, err := raftlease.InspectDirectory(dir)
		noError(t, err)
		_, err = raftlease.Recover(dir, nodetest.TTL)
		noError(t, err)
		assertOwnedByServiceUser(t, filepath.Join(dir, "snapshots"))
		noError(t, runNodeAsUser(t, serviceUser, dir, logStore, func(t *testing.T, n *raftlease.Node) {
			ctx, cancel := nodetest.WithTimeout(time.Hour)
			defer cancel()
			noError(t, n.Ready(ctx))
			assertRecords(t, n, "kept//data")
		}))
	}
}

// The kubelet changes the group of a volume's files to fsGroup and makes them group-writable. It does not change the
// user that owns them.
func TestNode_NewUserOnAVolumeWithFSGroup(t *testing.T) {
	for _, logStore := range []raftlease.LogStore{{}, boltstore.New()} {
		dir := sharedTempDir(t)
		mount := func() {
			eachFile(t, dir, func(path string, info fs.FileInfo) error {
				mode := info.Mode() | 0o660
				if info.IsDir() {
					mode |= 0o110 | fs.ModeSetgid
				}
				return errors.Join(os.Chown(path, -1, serviceGroup), os.Chmod(path, mode))
			})
		}
		mount()
		noError(t, runNodeAsUser(t, serviceUser, dir, logStore, func(t *testing.T, n *raftlease.Node) {
			putData(t, n, nodetest.Acquire(t, n, "kept", "owner"), "data")
			nodetest.Parts(n).Replica.Snapshot(0)
		}))
		check := func(t *testing.T, n *raftlease.Node) {
			assertRecords(t, n, "kept/owner/data")
			nodetest.Parts(n).Replica.Snapshot(0)
		}
		nodetest.AssertError(t, runNodeAsUser(t, newServiceUser, dir, logStore, check), raftlease.ErrDisk, "belongs to user 61001", "mode 0600", "chown -R 61002")
		mount()
		noError(t, runNodeAsUser(t, newServiceUser, dir, logStore, check))

		noError(t, os.Chmod(filepath.Join(dir, "raft.db"), 0o666))
		nodetest.AssertError(t, runNodeAsUser(t, newServiceUser, dir, logStore, check), raftlease.ErrDisk, "mode 0666", "for nobody else")
	}
}

// With DynamicUser, systemd makes /var/lib/NAME a link to private/NAME.
func TestRestore_ThroughASymbolicLink(t *testing.T) {
	lib := t.TempDir()
	link, target := filepath.Join(lib, "raftlease"), filepath.Join(lib, "private", "raftlease")
	noError(t, os.MkdirAll(target, 0o700), os.Symlink("private/raftlease", link))
	restore := func() error {
		_, err := raftlease.RestoreSnapshot(link, goldenBackup(t), time.Hour)
		return err
	}
	wantRestored := func() {
		t.Helper()
		noError(t, restore())
		_, err := os.Readlink(link)
		noError(t, err)
		_, err = raftlease.InspectDirectory(target)
		noError(t, err)
	}
	wantRestored()

	noError(t, os.Rename(link, link+".old"))
	nodetest.AssertError(t, restore(), raftlease.ErrDirectory, target, "only the link")
	noError(t, os.Rename(link+".old", link))

	noError(t, os.Rename(target, target+".old"))
	_, err := raftlease.Open(raftlease.Config{Dir: link, Listen: "127.0.0.1:0", Cluster: raftlease.Alone()})
	nodetest.AssertError(t, err, raftlease.ErrDisk, "symbolic link to private/raftlease, which does not exist")
	wantRestored()
}
