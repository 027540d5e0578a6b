package raftstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/hashicorp/raft"
)

// A data directory may also hold an application's files, and names such as raft.db and snapshots are common. This file
// decides which files a node may move, overwrite or delete. A file that cannot be read is never among them.

// nodeFiles lists the names that a node uses in its directory, the table first.
var nodeFiles = []string{dbFile, journalFile, boltFile, snapshotDir}

var (
	// snapshotName matches TERM-INDEX-MILLISECONDS. The length of the last part tells it from a date.
	snapshotName = regexp.MustCompile(`^\d+-\d+-(\d{12,}|migrated)$`)

	// legacySnapshotName matches the directories of raft.FileSnapshotStore, which the first release used.
	legacySnapshotName = regexp.MustCompile(`^\d+-\d+-\d{12,}(\.tmp)?$`)

	// tempName matches the files that createTemp creates.
	tempName = regexp.MustCompile(`^raft\.db\.new-\d+$`)
)

// foreignFileError reports a file that is in the node's way and is not known to be its own.
func foreignFileError(path string) error {
	return Mark(ErrDisk, Mark(ErrDirectory, fmt.Errorf("%s is not recognizable as a file of raftlease, so the node leaves it alone: "+
		"if it belongs to another program, give the node a directory of its own; otherwise move it away", path)))
}

// checkOwnFiles returns an error unless the entries of dir with the given names, where they exist, belong to a node.
//
// A node never creates its table beside any of nodeFiles (checkTableNotLost). So if one file is recognizable as a node's,
// the files that every node needs are its own, however damaged they are: the table, the journal and, if usesBolt is set,
// the raft-boltdb file. Any other file needs evidence of its own, because an application can add it later.
func checkOwnFiles(dir string, names []string, usesBolt bool) error {
	records, err := readTableFile(filepath.Join(dir, dbFile))
	if err != nil && !isUnrecognized(err) {
		return err
	}
	journal, err := readJournalFile(filepath.Join(dir, journalFile))
	if err != nil {
		return err
	}
	snapshots, err := os.ReadDir(filepath.Join(dir, snapshotDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	ownBoltFile, err := isOwnBoltFile(filepath.Join(dir, boltFile))
	if err != nil {
		return err
	}
	if records != nil { // an intact table knows better
		usesBolt = records[boltKey] != nil
	}
	usedByNode := records != nil || ownBoltFile || isJournal(journal) || slices.ContainsFunc(snapshots, isSnapshotFile)
	for _, name := range names {
		path, own := filepath.Join(dir, name), usedByNode
		switch _, err := os.Lstat(path); {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
			return err
		case name == snapshotDir:
			i := slices.IndexFunc(snapshots, func(e fs.DirEntry) bool { return !isSnapshotFile(e) })
			if own = i < 0; !own {
				path = filepath.Join(path, snapshots[i].Name())
			}
		case name == boltFile && !usesBolt:
			own = ownBoltFile
		}
		if !own {
			return foreignFileError(path)
		}
	}
	return nil
}

// isUnrecognized reports whether err means that a file is missing or has unexpected content, and not that a read failed.
func isUnrecognized(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrDamaged) || errors.Is(err, ErrLegacy)
}

func isSnapshotFile(e fs.DirEntry) bool { return !e.IsDir() && snapshotName.MatchString(e.Name()) }

// isOwnBoltFile reports whether the file at path is a raft-boltdb file with a vote that has a node's checksum.
func isOwnBoltFile(path string) (bool, error) {
	f, err := os.Open(path)
	var conf Records
	if err == nil {
		defer f.Close()
		conf, err = readBoltStore(f, func(*raft.Log) error { return nil })
	}
	if err != nil && !isUnrecognized(err) {
		return false, err
	}
	vote := conf[voteKey]
	return len(vote) >= 4 && checksum(voteKey, vote[4:]) == binary.BigEndian.Uint32(vote), nil
}

// readJournalFile returns the file at path, up to one byte more than a journal has. It returns nil for a missing file.
func readJournalFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, 2*journalSize+1))
}

// isJournal reports whether b is a journal, of which parts may be damaged or missing. One frame or watermark with the
// right checksum shows that. So do two equal IDs, which is all that an unused journal without a watermark has.
func isJournal(b []byte) bool {
	for _, part := range [][]byte{b, b[min(journalSize, len(b)):]} {
		var j journal
		if _, payload := j.decodeFrame(part[copy(j.id[:], part):]); payload != nil {
			return true
		}
		if len(b) >= journalSize {
			stored := b[watermarkOffset:journalSize]
			if bytes.Equal(stored, j.encodeWatermark(binary.BigEndian.Uint64(stored))) {
				return true
			}
		}
	}
	return len(b) == 2*journalSize && isUnusedJournal(b) && !isZero(b[:8]) && bytes.Equal(b[:8], b[journalSize:][:8])
}

// isUnusedJournal reports whether b is what journal.create leaves, also if it is interrupted: whole pages that are zero
// except for the IDs and the watermark.
func isUnusedJournal(b []byte) bool {
	between := func(from, to int) []byte { return b[min(from, len(b)):min(to, len(b))] }
	return len(b) <= 2*journalSize && len(b)%os.Getpagesize() == 0 && isZero(between(8, watermarkOffset)) && isZero(between(journalSize+8, len(b)))
}

func isZero(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }
