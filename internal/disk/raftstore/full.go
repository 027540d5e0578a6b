package raftstore

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/raftlease/raftlease/internal/base/errno"
)

// keptFiles returns the paths in d that the node has kept for its operator and does not need: the backups of discarded
// states, and the damaged files that it has set aside.
func (d Directory) keptFiles() (paths []string) {
	for _, name := range append(d.Discarded(), damagedDir) {
		if path := filepath.Join(string(d), name); exists(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// keptFilesError is the error of a full disk on which kept files take up space.
type keptFilesError struct {
	cause error
	paths []string
}

func (e keptFilesError) Error() string {
	return fmt.Sprintf("%v; the node does not need the earlier lease data that it has kept, so move it to another disk: %s",
		e.cause, strings.Join(e.paths, ", "))
}

func (e keptFilesError) Unwrap() error { return e.cause }

// withKeptFiles adds the kept files of disk to err, if that reports a full disk. It reads the directory, so it can hang
// like a write.
func withKeptFiles(disk Disk, err error) error {
	if err == nil {
		return nil
	}
	dir, isDirectory := disk.(interface{ keptFiles() []string })
	isFull := errno.Is(err, syscall.ENOSPC) || errno.Is(err, syscall.EDQUOT)
	if !isDirectory || !isFull || errors.As(err, new(keptFilesError)) {
		return err
	}
	if paths := dir.keptFiles(); len(paths) > 0 {
		return keptFilesError{err, paths}
	}
	return err
}
