// Package fsync makes changes to a directory durable, on every supported system.
package fsync

import (
	"errors"
	"os"
	"runtime"
)

// Dir makes the creation, renaming and removal of the files in a directory durable. It does nothing
// on Windows, where flushing a directory that os.Open has opened fails with "access denied".
func Dir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
