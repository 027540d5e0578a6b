//go:build !unix

package raftstore

// fileOwner has no effect on a system without Unix file owners.
type fileOwner struct{}

func fileOwnerFor(string) *fileOwner { return nil }

func (*fileOwner) chown(string) error { return nil }

func chownAdvice(error) string { return "" }
