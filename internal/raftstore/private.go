package raftstore

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// keepPrivate takes the rights of other users away from what is the node's own in dir: who
// reads it sees all leases, and who writes it could forge a vote. Nothing else is touched, nor
// is dir: it may be the root of a volume, whose lost+found nobody may read, or a mistake.
func keepPrivate(dir string) error {
	if runtime.GOOS == "windows" { // which knows no such rights
		return nil
	}
	for _, own := range []string{dbFile, journalFile, snapshotDir} {
		path := filepath.Join(dir, own)
		s, err := os.Stat(path)
		if err == nil && s.Mode().Perm()&0o077 != 0 {
			err = os.Chmod(path, s.Mode().Perm()&0o700)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
