package raftstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/raftlease/raftlease/internal/base/fsync"
)

// damagedDir is the subdirectory into which SetAside moves a node's files.
const damagedDir = "damaged"

// ErrDamaged means that stored data is missing or corrupt. When Open returns it, the error also matches ErrDisk. A
// failed read is never damage, because the data may be intact and the next read may succeed.
var ErrDamaged = errors.New("corruption detected")

// damagef returns an ErrDamaged with the formatted details.
func damagef(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrDamaged}, args...)...)
}

// withDamageAdvice marks err as damage and adds the operator's next step. Emptying the directory is safe only while
// other nodes have the state: a cluster that starts over would grant leases that are still held.
func withDamageAdvice(err error) error {
	return Mark(ErrDisk, Mark(ErrDamaged, fmt.Errorf("%w; if other nodes have the cluster's state, %s to rejoin them; "+
		"otherwise restore a backup by following %s, or wait for the longest TTL in use before you start over without the data",
		err, StartEmptyAdvice, RestoreProcedure)))
}

// checkTableNotLost returns an error if dir has no table file but has other files of a node. The table is created
// first, so a crash cannot explain that. It also returns an error if another program uses the names of those files.
func checkTableNotLost(dir string) error {
	for _, name := range nodeFiles[1:] {
		_, err := os.Lstat(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		// Check the table last, because another process may be creating the files right now.
		if _, err := os.Lstat(filepath.Join(dir, dbFile)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err := checkOwnFiles(dir, nodeFiles, true); err != nil {
			return err
		}
		return damagef("the file is missing, but %s exists", name)
	}
	return nil
}

// SetAside moves the files of a damaged directory into a subdirectory, and returns its path. The files replace any that
// an earlier call moved there. The next Open creates a new server ID, so the server that may have lost a vote or a log
// entry never takes part again. SetAside changes nothing unless all that it would move or replace belongs to a node;
// logStore is the setting of that node.
//
// The table holds the old server ID and is moved first. A crash during the call therefore leaves a directory that is
// empty or that Open still refuses.
func (d Directory) SetAside(logStore LogStore) (string, error) {
	dir, aside := string(d), filepath.Join(string(d), damagedDir)
	names := slices.DeleteFunc(slices.Clone(nodeFiles), func(name string) bool { return !exists(filepath.Join(dir, name)) })
	err := checkOwnFiles(dir, names, logStore.open != nil)
	if err == nil {
		err = checkOwnFiles(aside, names, logStore.open != nil)
	}
	if err == nil {
		err = makeDir(aside, nil)
	}
	for _, name := range names {
		to := filepath.Join(aside, name)
		if err == nil {
			err = os.RemoveAll(to)
		}
		if err == nil {
			err = errors.Join(os.Rename(filepath.Join(dir, name), to), fsync.Dir(aside), fsync.Dir(dir))
		}
	}
	if err != nil {
		return "", fmt.Errorf("move the damaged files of %s: %w", d, withOperatorAdvice(err))
	}
	return aside, nil
}
