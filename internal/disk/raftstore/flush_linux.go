package raftstore

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// flush syncs the file's data, but not its timestamps.
func flush(f *os.File) error { return syscall.Fdatasync(int(f.Fd())) }

// avoidLargeFolios makes Linux cache reads of f in single pages. Otherwise it caches a large read or write in large
// folios, and every small write and every flush then processes a whole folio.
func avoidLargeFolios(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) } // only a hint, so errors do not matter
