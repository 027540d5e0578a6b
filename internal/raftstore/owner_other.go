//go:build !unix

package raftstore

// owner has no effect on a system without Unix file owners.
type owner struct{}

func ownerFor(string) *owner { return nil }

func (*owner) chown(string) error { return nil }

func ownerAdvice(error) string { return "" }
