//go:build unix

package raftstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// owner is the user and group that receive the files which an offline operation creates. Without
// it, a restore or recovery by root would leave files that the node's user cannot read.
// A nil owner leaves files as they are created.
type owner struct{ uid, gid int }

// ownerFor returns the owner of dir's database file, else of dir, else of its nearest existing
// parent. It returns nil unless this process runs as root and that owner is another user.
func ownerFor(dir string) *owner {
	if os.Geteuid() != 0 {
		return nil
	}
	for path := filepath.Join(dir, dbFile); path != filepath.Dir(path); path = filepath.Dir(path) {
		var s syscall.Stat_t
		if syscall.Stat(path, &s) != nil {
			continue
		}
		if s.Uid == 0 {
			break
		}
		return &owner{int(s.Uid), int(s.Gid)}
	}
	return nil
}

// chown transfers path to o if it exists and belongs to root. It does not follow a symbolic link, because the
// directory's owner could point one at any file.
func (o *owner) chown(path string) error {
	var s syscall.Stat_t
	if o == nil || syscall.Lstat(path, &s) != nil || s.Uid != 0 {
		return nil
	}
	err := os.Lchown(path, o.uid, o.gid)
	if err != nil {
		return Mark(ErrDirectory, fmt.Errorf("%w: run this command as user %d, who owns the directory", err, o.uid))
	}
	return nil
}

// ownerAdvice says how to fix a permission error on a file of another user. It returns "" for other errors.
func ownerAdvice(err error) string {
	var s syscall.Stat_t
	pathErr, ok := errors.AsType[*fs.PathError](err)
	if !ok || !errors.Is(err, fs.ErrPermission) || syscall.Stat(pathErr.Path, &s) != nil || int(s.Uid) == os.Geteuid() {
		return ""
	}
	return fmt.Sprintf("it belongs to user %d and group %d with mode %04o, and this process runs as user %d: "+
		"run \"chown -R %d\" on the content of the data directory, or make it readable and writable for a group of this process and for nobody else",
		s.Uid, s.Gid, s.Mode&0o777, os.Geteuid(), os.Geteuid())
}
