package raftstore

import (
	"bytes"
	"fmt"
	"os"
	"syscall"
)

// lockName identifies the lock on f by the kernel's boot ID, which all containers of a host share, and by the file's
// device and inode. If those are unavailable, it returns a unique name.
func lockName(f *os.File) string {
	var s syscall.Stat_t
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil || len(boot) == 0 || syscall.Fstat(int(f.Fd()), &s) != nil {
		return randomID()
	}
	return fmt.Sprintf("%s %d %d", bytes.TrimSpace(boot), s.Dev, s.Ino)
}
