package raftstore

import (
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// flush makes what was written to a file durable. Its times need not be.
func flush(f *os.File) error { return syscall.Fdatasync(int(f.Fd())) }

// byPages has what is read of a file cached in single pages. Linux caches a large read or write
// in large pieces (folios), and each small write and each flush then works through a whole piece.
func byPages(f *os.File) { _ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) } // only advice
