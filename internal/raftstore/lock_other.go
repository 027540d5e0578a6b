//go:build !linux

package raftstore

import "os"

// lockOf names the lock of f by the name of the host and the path of the file. If it cannot tell,
// the name is like no other.
func lockOf(f *os.File) string {
	host, err := os.Hostname()
	if err != nil {
		return randomID()
	}
	return host + " " + f.Name()
}
