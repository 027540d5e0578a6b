//go:build !linux

package raftstore

import "os"

// flush syncs the file to disk.
func flush(f *os.File) error { return f.Sync() }

// avoidLargeFolios is needed only on Linux.
func avoidLargeFolios(*os.File) {}
