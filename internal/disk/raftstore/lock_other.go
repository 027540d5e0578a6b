//go:build !linux

package raftstore

import "os"

// lockName identifies the lock on f by the host name and the file's path. If the host name is unavailable, it returns a
// unique name.
func lockName(f *os.File) string {
	host, err := os.Hostname()
	if err != nil {
		return randomID()
	}
	return host + " " + f.Name()
}
