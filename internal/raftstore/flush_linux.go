package raftstore

import (
	"os"
	"syscall"
)

// flush makes what was written to a file durable. Its times need not be.
func flush(f *os.File) error { return syscall.Fdatasync(int(f.Fd())) }
