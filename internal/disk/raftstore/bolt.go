package raftstore

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/raftlease/raftlease/internal/base/fsync"
)

const (
	boltFile = "raft-boltdb.db"

	// boltKey is the key of a random ID that is stored in both the table and boltFile. If the table has this record,
	// the log and the vote are in boltFile. If not, they are in the table, and a node's boltFile is a leftover. One atomic
	// write of the table therefore commits a conversion in either direction.
	boltKey = "boltdb"

	// redoKey is the key of a table record with changes that may be only partly applied to boltFile.
	redoKey = "redo"
)

// boltVolume writes log entries and the vote through raft-boltdb, and all other records to the table.
type boltVolume struct {
	*volume
	path        string
	fileID      []byte  // the ID stored under boltKey; nil while the log is in the table
	redoChanges Records // the changes stored under redoKey

	file  fs.FileInfo
	store BoltStore // nil before openForWriting, and after a memory fault that left the file locked
}

// loadRecords adds the log and the vote from boltFile to the table's records, if that file holds them. It writes
// nothing.
func (b *boltVolume) loadRecords(records Records) error {
	b.fileID, b.redoChanges = records[boltKey], Records{}
	if b.fileID == nil {
		return nil
	}
	records[identityKey] = replaceIdentityFormat(records[identityKey], boltFormat, currentFormat)
	if _, err := decodeIdentity(records); err != nil {
		return err
	}
	if err := decodeChanges(b.redoChanges, records[redoKey]); err != nil {
		return damagef("the redo record: %w", err)
	}
	delete(records, boltKey)
	delete(records, redoKey)
	if err := loadBoltFile(records, b.path, b.fileID); err != nil {
		return err
	}
	maps.Copy(records, b.redoChanges)
	maps.DeleteFunc(records, func(_ string, value []byte) bool { return value == nil })
	return nil
}

// convertToJournal moves the log and the vote to the table, if boltFile has them, and removes that file.
func (b *boltVolume) convertToJournal(records Records) error {
	if b.fileID != nil {
		moved, _ := splitRecords(records)
		moved[identityKey], moved[boltKey], moved[redoKey] = records[identityKey], nil, nil
		if err := b.volume.Write(moved); err != nil {
			return err
		}
	}
	return removeOwnBoltFile(b.path)
}

// openForWriting opens boltFile for writing. If the log and the vote are still in the table, it moves them to that
// file.
func (b *boltVolume) openForWriting(open func(path string) (BoltStore, error), records Records) (err error) {
	if b.fileID == nil {
		if err := createBoltFile(open, b.path); err != nil {
			return err
		}
	}
	if err := flushFile(b.path); err != nil { // as in openTable, but first, because raft-boltdb commits when it opens
		return err
	}
	b.store, err = open(b.path)
	if err != nil {
		return err
	}
	b.file, err = os.Stat(b.path)
	if err != nil {
		return err
	}
	if b.fileID != nil {
		return b.finishRedo(b.redoChanges)
	}
	b.fileID = []byte(randomID())
	moved, _ := splitRecords(records)
	commit := Records{boltKey: b.fileID, identityKey: replaceIdentityFormat(replaceIdentityFormat(records[identityKey], oldestFormat, currentFormat), currentFormat, boltFormat)}
	for key := range moved {
		commit[key] = nil
	}
	moved[voteKey] = records[voteKey] // an empty vote is stored too, so a missing vote always means damage
	if err := errors.Join(b.applyToBoltFile(moved), b.store.Set([]byte(boltKey), b.fileID), fsync.Dir(filepath.Dir(b.path))); err != nil {
		return err
	}
	prefetchFile(b.table.file)
	return b.volume.Write(commit)
}

// flushFile makes the writes of earlier processes to the file at path durable.
func flushFile(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(flush(f), f.Close())
}

// createBoltFile creates the file at path with an empty vote. The file gets its name only then, so that isOwnBoltFile
// recognizes whatever a crash leaves there.
func createBoltFile(open func(path string) (BoltStore, error), path string) error {
	if err := removeOwnBoltFile(path); err != nil {
		return err
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, foreignFileError(path))
	}
	next, err := createTemp(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer os.Remove(next)
	store, err := open(next)
	if err != nil {
		return err
	}
	if err := errors.Join(store.Set([]byte(voteKey), encodeRecord(voteKey, nil)), store.Close()); err != nil {
		return err
	}
	return os.Rename(next, path)
}

// removeOwnBoltFile removes the file at path if a node has written it.
func removeOwnBoltFile(path string) error {
	own, err := isOwnBoltFile(path)
	if own {
		return os.Remove(path)
	}
	return err
}

// replaceIdentityFormat returns the encoded identity with its Format changed to to, if that Format is from. Otherwise
// it returns stored unchanged.
func replaceIdentityFormat(stored []byte, from, to int) []byte {
	var id Identity
	if json.Unmarshal(stored, &id) != nil || id.Format != from {
		return stored
	}
	id.Format = to
	b, _ := json.Marshal(id) // cannot fail for a value that was just decoded
	return b
}

// splitRecords separates the records that belong in boltFile from those that belong in the table.
func splitRecords(all Records) (inBolt, inTable Records) {
	inBolt, inTable = Records{}, Records{}
	for key, value := range all {
		if key == voteKey || strings.HasPrefix(key, entryKeyPrefix) {
			inBolt[key] = value
		} else {
			inTable[key] = value
		}
	}
	return inBolt, inTable
}

// Write implements Volume. raft-boltdb has no transaction that spans several calls. Some writes need several, such as a
// snapshot together with the log that continues it. Such a write is first stored in the table as a redo record, so that
// it can be repeated after a crash.
func (b *boltVolume) Write(changes Records) error {
	inBolt, inTable := splitRecords(changes)
	if id := inTable[identityKey]; id != nil {
		inTable[identityKey] = replaceIdentityFormat(id, currentFormat, boltFormat)
	}
	calls, err := b.transactionsFor(inBolt)
	switch {
	case err != nil:
		return err
	case len(calls) == 0:
		return b.volume.Write(inTable)
	case len(calls) == 1 && len(inTable) == 0:
		return b.runTransactions(calls)
	}
	inTable[redoKey] = appendChanges(nil, inBolt)
	if err := b.volume.Write(inTable); err != nil {
		return err
	}
	return b.finishRedo(inBolt)
}

// finishRedo applies the changes of the redo record, and removes the record.
func (b *boltVolume) finishRedo(redo Records) error {
	if len(redo) == 0 {
		return nil
	}
	if err := b.applyToBoltFile(redo); err != nil {
		return err
	}
	return b.volume.Write(Records{redoKey: nil})
}

func (b *boltVolume) applyToBoltFile(changes Records) error {
	calls, err := b.transactionsFor(changes)
	if err != nil {
		return err
	}
	return b.runTransactions(calls)
}

// transactionsFor returns the raft-boltdb transactions that make these changes.
func (b *boltVolume) transactionsFor(changes Records) (calls []func() error, err error) {
	var entries []*raft.Log
	var deleted [][2]uint64
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		value := changes[key]
		if key == voteKey {
			calls = append(calls, func() error { return b.store.Set([]byte(key), encodeRecord(key, value)) })
			continue
		}
		index, err := strconv.ParseUint(strings.TrimPrefix(key, entryKeyPrefix), 10, 64)
		switch {
		case err != nil:
			return nil, damagef("invalid key %q", key)
		case value != nil:
			e, err := toBoltEntry(index, value)
			if err != nil {
				return nil, err
			}
			entries = append(entries, e)
		case len(deleted) > 0 && deleted[len(deleted)-1][1]+1 == index:
			deleted[len(deleted)-1][1] = index
		default:
			deleted = append(deleted, [2]uint64{index, index})
		}
	}
	for _, r := range deleted {
		calls = append(calls, func() error { return b.store.DeleteRange(r[0], r[1]) })
	}
	if len(entries) > 0 {
		calls = append(calls, func() error { return b.store.StoreLogs(entries) })
	}
	return calls, nil
}

// runTransactions runs the calls in order. Like table.commit, it turns a fault in bbolt's memory map into an error.
func (b *boltVolume) runTransactions(calls []func() error) (err error) {
	b.growthMu.Lock()
	defer b.growthMu.Unlock()
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			b.store, err = nil, fmt.Errorf("file %s: %v", boltFile, r)
		}
	}()
	for _, call := range calls {
		if err := call(); err != nil {
			return err
		}
	}
	return nil
}

// Check implements Volume.
func (b *boltVolume) Check() error {
	if now, err := os.Stat(b.path); err != nil || !os.SameFile(now, b.file) {
		return fmt.Errorf("file %s was deleted or replaced while the node was running", b.path)
	}
	return b.volume.Check()
}

// Close implements Volume.
func (b *boltVolume) Close() (err error) {
	if b.store != nil {
		err = b.store.Close()
	}
	return errors.Join(err, b.volume.Close())
}
