package nodetest

import "syscall"

// findMemoryFileSystem returns a directory whose files are kept in memory. It reports false if there is none with space
// for many clusters at once. A container often has only 64 MiB there.
func findMemoryFileSystem() (dir string, ok bool) {
	const (
		sharedMemory = "/dev/shm"
		minFreeBytes = 1 << 30
	)
	var stat syscall.Statfs_t
	err := syscall.Statfs(sharedMemory, &stat)
	return sharedMemory, err == nil && stat.Bavail*uint64(stat.Bsize) >= minFreeBytes
}
