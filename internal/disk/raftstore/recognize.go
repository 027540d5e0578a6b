package raftstore

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The functions of this file let a command check a path that an operator has typed. They take no lock, and treat what
// they cannot read as absent.

// IsStoreFile reports whether path is a bbolt database, as a node's table and its raft-boltdb file are, or a node's
// journal or snapshot. A name alone is no evidence, because a backup may have any name.
func IsStoreFile(path string) bool {
	dir, name := filepath.Split(path) // Join would resolve ".." without regard to links
	switch {
	case isBoltDatabase(path):
		return true
	case name == journalFile:
		return isBoltDatabase(dir + dbFile)
	}
	return snapshotName.MatchString(name) && isBoltDatabase(dir+"../"+dbFile)
}

// isBoltDatabase reports whether the file at path has bbolt's magic number, which follows the header of its first page.
func isBoltDatabase(path string) bool {
	const offset = 16
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // opening a pipe would block
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	var found [4]byte
	_, err = f.ReadAt(found[:], offset)
	return err == nil && nativeEndian.Uint32(found[:]) == metaMagic
}

// volumeEntries lists what file systems put on a new volume, apart from hidden entries such as .snapshot.
var volumeEntries = []string{"lost+found", "System Volume Information", "$RECYCLE.BIN"}

// ForeignEntries returns the names in d that suggest another use of the directory: all but a node's files, hidden
// entries and those of a new volume.
func (d Directory) ForeignEntries() (names []string) {
	entries, _ := os.ReadDir(string(d)) // the result is only for a warning
	for _, e := range entries {
		name := e.Name()
		own := slices.Contains(nodeFiles, name) || name == damagedDir || tempName.MatchString(name) || discardedName.MatchString(name)
		if !own && !slices.Contains(volumeEntries, name) && !strings.HasPrefix(name, ".") {
			names = append(names, name)
		}
	}
	return names
}
