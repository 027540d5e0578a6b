package raftstore

import (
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

	"github.com/raftlease/raftlease/internal/fsync"
)

const (
	boltFile = "raft-boltdb.db"

	// boltKey is the key of a random ID that is stored in both the table and boltFile. The log and the vote are in
	// boltFile exactly while the table has this record, so one atomic write of the table commits a conversion in either
	// direction. Without the record the file is a leftover.
	boltKey = "boltdb"

	// redoKey is the key of a table record with changes that may be only partly applied to boltFile.
	redoKey = "redo"
)

// boltVolume writes log entries and the vote through raft-boltdb, and all other records to the table.
type boltVolume struct {
	*volume
	path string
	id   []byte  // see boltKey; nil while the table has the log
	redo Records // see redoKey

	file  fs.FileInfo
	store BoltStore // nil before attach, and after a fault that left it locked
}

// load completes the table's records with those in boltFile. It writes nothing.
func (b *boltVolume) load(records Records) error {
	b.id, b.redo = records[boltKey], Records{}
	if b.id == nil {
		return nil
	}
	records[identityKey] = withFormat(records[identityKey], boltFormat, currentFormat)
	if _, err := decodeIdentity(records); err != nil {
		return err
	}
	if err := decodeChanges(b.redo, records[redoKey]); err != nil {
		return damagef("the redo record: %w", err)
	}
	delete(records, boltKey)
	delete(records, redoKey)
	if err := addBoltFile(records, b.path, b.id); err != nil {
		return err
	}
	maps.Copy(records, b.redo)
	maps.DeleteFunc(records, func(_ string, value []byte) bool { return value == nil })
	return nil
}

// convertToJournal moves the log and the vote to the table, if boltFile has them, and removes that file.
func (b *boltVolume) convertToJournal(records Records) error {
	if b.id != nil {
		moved, _ := splitRecords(records)
		moved[identityKey], moved[boltKey], moved[redoKey] = records[identityKey], nil, nil
		if err := b.volume.Write(moved); err != nil {
			return err
		}
	}
	return removeIfPresent(b.path)
}

// attach opens boltFile for writing, and moves the log and the vote there if the table has them.
func (b *boltVolume) attach(open func(path string) (BoltStore, error), records Records) (err error) {
	if b.id == nil {
		if err := removeIfPresent(b.path); err != nil {
			return err
		}
	}
	b.store, err = open(b.path)
	if err != nil {
		return err
	}
	b.file, err = os.Stat(b.path)
	if err != nil {
		return err
	}
	if b.id != nil {
		return b.finishRedo(b.redo)
	}
	b.id = []byte(randomID())
	moved, _ := splitRecords(records)
	commit := Records{boltKey: b.id, identityKey: withFormat(withFormat(records[identityKey], oldestFormat, currentFormat), currentFormat, boltFormat)}
	for key := range moved {
		commit[key] = nil
	}
	moved[voteKey] = records[voteKey] // even an empty vote is stored, so that a missing one is damage
	if err := errors.Join(b.apply(moved), b.store.Set([]byte(boltKey), b.id), fsync.Dir(filepath.Dir(b.path))); err != nil {
		return err
	}
	return b.volume.Write(commit)
}

func removeIfPresent(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// withFormat returns the stored identity with its format changed from one value to another. It returns an identity of
// any other format unchanged.
func withFormat(stored []byte, from, to int) []byte {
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

// Write implements Volume. raft-boltdb has no transaction over several calls. A write that needs
// more than one, such as a snapshot together with the log that continues it, is first stored in the
// table as a whole, and repeated from there after a crash.
func (b *boltVolume) Write(changes Records) error {
	inBolt, inTable := splitRecords(changes)
	if id := inTable[identityKey]; id != nil {
		inTable[identityKey] = withFormat(id, currentFormat, boltFormat)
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
	if err := b.apply(redo); err != nil {
		return err
	}
	return b.volume.Write(Records{redoKey: nil})
}

func (b *boltVolume) apply(changes Records) error {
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
			e, err := withChecksum(index, value)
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
	b.growing.Lock()
	defer b.growing.Unlock()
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
