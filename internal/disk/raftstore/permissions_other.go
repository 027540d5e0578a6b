//go:build !unix

package raftstore

// restrictPermissions does nothing on a system without Unix file modes.
func restrictPermissions(string) error { return nil }

// IsWorldWritable returns false on a system without Unix file modes.
func IsWorldWritable(string) bool { return false }
