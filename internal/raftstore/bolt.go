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

	// boltKey is a random id, stored in the table and in boltFile. The log and the vote are in
	// boltFile exactly while the table has this record, so one atomic write of the table commits a
	// conversion in either direction. Without the record the file is a leftover.
	boltKey = "boltdb"

	// redoKey is a record in the table with changes that boltFile may have only in part.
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
	records[identityKey] = withFormat(records[identityKey], boltFormat, format)
	if _, err := identityIn(records); err != nil {
		return err
	}
	if err := addChanges(b.redo, records[redoKey]); err != nil {
		return damage("the redo record: %w", err)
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

// toJournal moves the log and the vote to the table, if boltFile has them, and removes that file.
func (b *boltVolume) toJournal(records Records) error {
	if b.id != nil {
		moved, _ := split(records)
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
	if b.store, err = open(b.path); err != nil {
		return err
	}
	if b.file, err = os.Stat(b.path); err != nil {
		return err
	}
	if b.id != nil {
		return b.finish(b.redo)
	}
	b.id = []byte(randomID())
	moved, _ := split(records)
	commit := Records{boltKey: b.id, identityKey: withFormat(withFormat(records[identityKey], oldest, format), format, boltFormat)}
	for key := range moved {
		commit[key] = nil
	}
	moved[raftKey] = records[raftKey] // even an empty vote is stored, so that a missing one is damage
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

// withFormat returns a stored identity with the format to, if it has the format from.
func withFormat(stored []byte, from, to int) []byte {
	var id Identity
	if json.Unmarshal(stored, &id) != nil || id.Format != from {
		return stored
	}
	id.Format = to
	b, _ := json.Marshal(id) // cannot fail for a value that was just decoded
	return b
}

// split separates the records that belong in boltFile from those that belong in the table.
func split(all Records) (inBolt, inTable Records) {
	inBolt, inTable = Records{}, Records{}
	for key, value := range all {
		if key == raftKey || strings.HasPrefix(key, entryKey) {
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
	inBolt, inTable := split(changes)
	if id := inTable[identityKey]; id != nil {
		inTable[identityKey] = withFormat(id, format, boltFormat)
	}
	calls, err := b.calls(inBolt)
	switch {
	case err != nil:
		return err
	case len(calls) == 0:
		return b.volume.Write(inTable)
	case len(calls) == 1 && len(inTable) == 0:
		return b.run(calls)
	}
	inTable[redoKey] = appendChanges(nil, inBolt)
	if err := b.volume.Write(inTable); err != nil {
		return err
	}
	return b.finish(inBolt)
}

// finish applies the changes of the redo record, and removes the record.
func (b *boltVolume) finish(redo Records) error {
	if len(redo) == 0 {
		return nil
	}
	if err := b.apply(redo); err != nil {
		return err
	}
	return b.volume.Write(Records{redoKey: nil})
}

func (b *boltVolume) apply(changes Records) error {
	calls, err := b.calls(changes)
	if err != nil {
		return err
	}
	return b.run(calls)
}

// calls returns the raft-boltdb transactions that make these changes.
func (b *boltVolume) calls(changes Records) (calls []func() error, err error) {
	var entries []*raft.Log
	var deleted [][2]uint64
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		value := changes[key]
		if key == raftKey {
			calls = append(calls, func() error { return b.store.Set([]byte(key), record(key, value)) })
			continue
		}
		index, err := strconv.ParseUint(strings.TrimPrefix(key, entryKey), 10, 64)
		switch {
		case err != nil:
			return nil, damage("invalid key %q", key)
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

// run makes the calls in order. Like table.commit, it turns a fault in bbolt's memory map into an error.
func (b *boltVolume) run(calls []func() error) (err error) {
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
