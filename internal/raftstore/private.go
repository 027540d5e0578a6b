//go:build unix

package raftstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// keepPrivate takes the rights of other users away from what is the node's own in dir: who
// reads it sees all leases, and who writes it could forge a vote. That includes dir, unless it has
// other content, another owner or the sticky bit: then it may be the root of a volume, or a mistake.
func keepPrivate(dir string) error {
	own := map[string]fs.FileMode{dbFile: 0o600, journalFile: 0o600, boltFile: 0o600, snapshotDir: 0o700, damagedDir: 0o700}
	for name, mode := range own {
		if err := restrict(filepath.Join(dir, name), mode); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	states, _ := os.ReadDir(filepath.Join(dir, snapshotDir)) // the store tells an error when it reads them
	for _, e := range states {
		if e.Type().IsRegular() {
			_ = restrict(filepath.Join(dir, snapshotDir, e.Name()), 0o600) // their directory is private anyway
		}
	}
	entries, err := os.ReadDir(dir)
	foreign := func(e fs.DirEntry) bool { return own[e.Name()] == 0 }
	if err == nil && !slices.ContainsFunc(entries, foreign) && unshared(dir) {
		_ = restrict(dir, 0o700) // some mount points refuse it, and the content is private anyway
	}
	return nil
}

// restrict leaves path at most the rights of mode, if other users have any. Only the owner can do that.
// A file of another user is accepted if it is shared with nobody but its group, which is how Kubernetes
// (fsGroup) passes a volume on to a new user ID.
func restrict(path string, mode fs.FileMode) error {
	s, err := os.Stat(path)
	if err != nil || s.Mode().Perm()&0o077 == 0 {
		return err
	}
	err = os.Chmod(path, s.Mode()&mode)
	if errors.Is(err, syscall.EPERM) && s.Mode().Perm()&0o007 == 0 {
		return nil
	}
	return err
}

// unshared reports whether dir has the owner of its content, and is not meant for all users as /tmp is.
func unshared(dir string) bool {
	var s syscall.Stat_t
	if syscall.Stat(dir, &s) != nil || s.Mode&syscall.S_ISVTX != 0 {
		return false
	}
	content := syscall.Stat_t{Uid: uint32(os.Geteuid())}
	_ = syscall.Stat(filepath.Join(dir, dbFile), &content) // if it is missing, this process creates it
	return s.Uid == content.Uid
}

// OpenToAll reports whether every user may remove or replace the files in dir, and this process could change that.
// The mode of a directory with another owner, such as the root of a Kubernetes volume, is that owner's decision.
func OpenToAll(dir string) bool {
	var s syscall.Stat_t
	return syscall.Stat(dir, &s) == nil && int(s.Uid) == os.Geteuid() && s.Mode&0o002 != 0 && s.Mode&syscall.S_ISVTX == 0
}
