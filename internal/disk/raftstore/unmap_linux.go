package raftstore

import (
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// unmapPages removes the pages of db's file from the resident memory of the process. bbolt maps the file, and deleting log
// entries touches all their pages, which would keep a second copy of the log resident. The mapping is read-only and shared,
// so no data is lost: the next access finds a page in the page cache or on the disk.
func unmapPages(db *bbolt.DB) {
	// The range must not exceed the mapping, because the call clears anonymous memory. bbolt maps the whole file and every page that
	// it adds, and openTable rejects a file that is shorter than its pages. The transaction keeps bbolt from moving the mapping.
	_ = db.View(func(tx *bbolt.Tx) error {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, db.Info().Data, uintptr(tx.Size()), unix.MADV_DONTNEED) // only a hint, so errors do not matter
		return nil
	})
}
