package raftstore

import (
	"bytes"
	"fmt"
	"os"
	"syscall"
)

// lockOf names the lock of f by the running kernel, which all containers of a host share, and the
// file in it. If it cannot tell, the name is like no other.
func lockOf(f *os.File) string {
	var s syscall.Stat_t
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || len(boot) == 0 || syscall.Fstat(int(f.Fd()), &s) != nil {
		return randomID()
	}
	return fmt.Sprintf("%s %d %d", bytes.TrimSpace(boot), s.Dev, s.Ino)
}
