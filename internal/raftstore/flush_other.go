//go:build !linux

package raftstore

import "os"

// flush makes what was written to a file durable.
func flush(f *os.File) error { return f.Sync() }

// byPages is needed on Linux only.
func byPages(*os.File) {}
