package raftstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// maxSymlinkHops bounds a chain of symbolic links, as Linux does.
const maxSymlinkHops = 40

// RestoreTarget returns the directory into which a restore to d writes. If d is a symbolic link, that
// is the link's target, which the restore creates if it is missing.
//
// With DynamicUser, systemd keeps the data in /var/lib/private/NAME and makes /var/lib/NAME a link to it. An operator
// who moves only the link away leaves the old state in place. The other hosts would then resume the old cluster, and
// this host would not start. RestoreTarget reports that mistake before any node is started.
func (d Directory) RestoreTarget() (Directory, error) {
	path, err := filepath.Abs(string(d))
	if err != nil {
		return "", err
	}
	private := filepath.Join(filepath.Dir(path), "private", filepath.Base(path))
	_, err = os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) && exists(filepath.Join(private, dbFile)) {
		return "", Mark(ErrDirectory, fmt.Errorf("%s is missing, but systemd's %s still holds a node's data, so only the link to it was moved: "+
			"on every host, move the link back and move the files out of the directory instead", d, private))
	}
	for range maxSymlinkHops {
		target, err := os.Readlink(path)
		if err != nil { // not a link
			break
		}
		parent, err := filepath.EvalSymlinks(filepath.Dir(path))
		if err != nil {
			return "", err
		}
		if !filepath.IsAbs(target) {
			target = filepath.Join(parent, target)
		}
		path = filepath.Clean(target)
		d = Directory(path)
	}
	return d, nil
}

// checkLinkTarget returns an error if path is a dangling symbolic link. A node does not create the target: it may be on
// a volume that is not mounted, and the node would start without its state.
func checkLinkTarget(path string) error {
	target, err := os.Readlink(path)
	if err != nil {
		return nil
	}
	_, err = os.Stat(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fmt.Errorf("%s is a symbolic link to %s, which does not exist: mount its volume, or create that directory", path, target)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
