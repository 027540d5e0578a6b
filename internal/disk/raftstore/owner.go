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

// fileOwner is the Unix user and group to which an offline operation gives the files that it creates. Otherwise a
// restore or recovery run by root would leave files that the node's user cannot read. A nil *fileOwner leaves the
// ownership of files unchanged.
type fileOwner struct{ uid, gid int }

// fileOwnerFor returns the user and group of dir's database file. If that file is missing, it uses dir or the nearest
// parent that exists. It returns nil unless this process runs as root and the path belongs to another user.
func fileOwnerFor(dir string) *fileOwner {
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
		return &fileOwner{int(s.Uid), int(s.Gid)}
	}
	return nil
}

// chown gives the file at path to o, if the file exists and belongs to root. It does not follow a symbolic link,
// because the user who owns the directory could point a link at any file.
func (o *fileOwner) chown(path string) error {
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

// chownAdvice returns how to fix a permission error on a file of another user. It returns "" for other errors.
func chownAdvice(err error) string {
	var s syscall.Stat_t
	pathErr, ok := errors.AsType[*fs.PathError](err)
	if !ok || !errors.Is(err, fs.ErrPermission) || syscall.Stat(pathErr.Path, &s) != nil || int(s.Uid) == os.Geteuid() {
		return ""
	}
	return fmt.Sprintf("it belongs to user %d and group %d with mode %04o, and this process runs as user %d: "+
		"run \"chown -R %d\" on the content of the data directory, or make it readable and writable for a group of this process and for nobody else",
		s.Uid, s.Gid, s.Mode&0o777, os.Geteuid(), os.Geteuid())
}
