//go:build !linux

package nodetest

// findMemoryFileSystem reports false, because only Linux has a file system in memory by default.
func findMemoryFileSystem() (dir string, ok bool) { return "", false }
