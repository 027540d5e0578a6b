//go:build !unix

package raftstore

// keepPrivate does nothing on a system without Unix file modes.
func keepPrivate(string) error { return nil }

// IsWorldWritable returns false on a system without Unix file modes.
func IsWorldWritable(string) bool { return false }
