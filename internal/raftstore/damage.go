package raftstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/raftlease/raftlease/internal/fsync"
)

// damagedDir is the subdirectory into which SetAside moves a node's files.
const damagedDir = "damaged"

// ErrDamaged means that stored data is missing or corrupt. When Open returns it, the error also matches ErrDisk.
var ErrDamaged = errors.New("corruption detected")

// damagef returns an ErrDamaged with the formatted details.
func damagef(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrDamaged}, args...)...)
}

// withDamageAdvice marks err as damage and adds the operator's next step. Emptying the directory is safe only while
// other nodes have the state: a cluster that starts over would grant leases that are still held.
func withDamageAdvice(err error) error {
	return Mark(ErrDisk, Mark(ErrDamaged, fmt.Errorf("%w; if other nodes have the cluster's state, start this node with an empty directory to rejoin them; "+
		"otherwise restore a backup, or wait for the longest TTL in use before you start over without the data", err)))
}

// checkTableNotLost returns an error if dir has no table file but has other files of a node. The table is created
// first, so a crash cannot explain that.
func checkTableNotLost(dir string) error {
	for _, name := range []string{journalFile, boltFile, snapshotDir} {
		// Check the table last, because another process may be creating the files right now.
		if exists(filepath.Join(dir, name)) && !exists(filepath.Join(dir, dbFile)) {
			return damagef("the file is missing, but %s exists", name)
		}
	}
	return nil
}

// SetAside moves the files of a damaged directory into a subdirectory, and returns its path. The files replace any that
// an earlier call moved there. The next Open creates a new server ID, so the server that may have lost a vote or a log
// entry never takes part again.
//
// The table holds the old server ID and is moved first. A crash during the call therefore leaves the directory either
// still damaged or empty.
func (d Directory) SetAside() (string, error) {
	aside := filepath.Join(string(d), damagedDir)
	err := makeDir(aside, nil)
	for _, name := range []string{dbFile, journalFile, boltFile, snapshotDir} {
		from, to := filepath.Join(string(d), name), filepath.Join(aside, name)
		if err != nil || !exists(from) {
			continue
		}
		err = os.RemoveAll(to)
		if err == nil {
			err = errors.Join(os.Rename(from, to), fsync.Dir(aside), fsync.Dir(string(d)))
		}
	}
	if err != nil {
		return "", fmt.Errorf("move the damaged files of %s: %w", d, withOperatorAdvice(err))
	}
	return aside, nil
}
