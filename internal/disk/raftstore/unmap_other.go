//go:build !linux

package raftstore

import "go.etcd.io/bbolt"

// unmapPages is implemented only on Linux.
func unmapPages(*bbolt.DB) {}
