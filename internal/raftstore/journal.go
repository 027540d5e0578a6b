package raftstore

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/raftlease/raftlease/internal/fsync"
)

const (
	journalFile = "journal"

	// journalKey is the key of a record in the table: the id of the journal, and the number
	// of its first frame that the table does not have.
	journalKey = "journal"

	journalSize = 512 << 10 // of each copy
	frameHead   = 16        // number 8, length 4, checksum 4
)

// journal takes what is written to the table, with one flush for each write; bbolt needs two,
// one behind the other. When it is full, all of its changes go to the table at once, and it
// begins anew.
//
// There are two copies of each frame, which one flush makes durable, so one of them may be damaged.
// A frame of which neither is whole was torn by a crash and never acknowledged, unless the
// watermark (watermark.go) shows that it was flushed.
type journal struct {
	file    *os.File
	id      [8]byte // random, and the beginning of each copy: that of another directory is refused
	next    uint64  // number of the next frame
	end     int     // of the frames in each copy
	changes Records // by all frames that the table does not have
	frame   []byte  // reused

	watermark uint64 // as last written; 0 if the file has none
	flushed   uint64 // the watermark that is known to be durable
}

// openJournal opens the file at path, and adds its changes to the records of the table. It
// makes the file when the table knows of none. The first write after that goes to the table.
func openJournal(path string, records Records) (*journal, error) {
	j := &journal{next: 1, end: journalSize, changes: Records{}}
	known, watermark := records[journalKey], records[watermarkKey]
	delete(records, journalKey)
	delete(records, watermarkKey)
	if known == nil {
		if hasFrames(path) {
			return nil, damage("the file has writes, but %s knows of no journal", dbFile)
		}
		_, _ = rand.Read(j.id[:]) // never fails (crypto/rand)
		return j, j.make(path)
	}
	if len(known) != len(j.id)+8 {
		return nil, damage("the journal position in the database has an invalid length of %d bytes", len(known))
	}
	j.next = binary.BigEndian.Uint64(known[copy(j.id[:], known):])
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, damage("the file is missing")
	}
	if err != nil {
		return nil, err
	}
	byPages(f)
	j.file = f
	least := uint64(0)
	if number, ok := bytes.CutPrefix(watermark, known); ok && len(number) == 8 {
		least = binary.BigEndian.Uint64(number)
	}
	err = j.read(least)
	if err == nil {
		err = j.flush() // a process that crashed may have left what was read in the page cache only
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	for key, value := range j.changes {
		if records[key] = value; value == nil {
			delete(records, key)
		}
	}
	return j, nil
}

// hasFrames reports whether the file at path is a journal with a frame. The table refers to a journal
// before its first frame is written, so an interrupted first start leaves none.
func hasFrames(path string) bool {
	var j journal
	b, _ := os.ReadFile(path) // journal.make reports a file that cannot be opened
	_, payload := j.frameIn(b[copy(j.id[:], b):])
	return payload != nil
}

// make makes the file, with all the room that it will ever need.
func (j *journal) make(path string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	b := make([]byte, 2*journalSize)
	copy(b, j.id[:])
	copy(b[journalSize:], j.id[:])
	j.watermark, j.flushed = j.next, j.next
	copy(b[watermarkAt:], j.encodeWatermark(j.watermark))
	for page := range slices.Chunk(b, os.Getpagesize()) { // see byPages
		if _, err = f.Write(page); err != nil {
			break
		}
	}
	if err = errors.Join(err, f.Sync(), fsync.Dir(filepath.Dir(path))); err != nil {
		return errors.Join(err, f.Close(), os.Remove(path))
	}
	j.file = f
	return nil
}

// read reads the frames from number next on. For least, see checkComplete.
func (j *journal) read(least uint64) error {
	b, err := io.ReadAll(io.LimitReader(j.file, 2*journalSize+1))
	if err != nil {
		return err
	}
	if len(b) != 2*journalSize {
		return damage("the file has %d bytes, want %d", len(b), 2*journalSize)
	}
	if string(b[:8]) != string(j.id[:]) && string(b[journalSize:][:8]) != string(j.id[:]) {
		return damage("the file does not belong to this %s", dbFile)
	}
	for _, c := range [][]byte{b[:journalSize], b[journalSize:]} {
		if first, payload := j.frameIn(c[len(j.id):]); payload != nil && first > j.next {
			return damage("the file is newer than %s", dbFile)
		}
	}
	for at := len(j.id); ; {
		payload := j.find(b, at)
		at = min(at+frameHead+len(payload), journalSize)
		j.next++ // also that of a frame that was cut off: a part of it may be on the disk
		if payload == nil {
			return j.checkComplete(b, j.next-1, least)
		}
		if err := addChanges(j.changes, payload); err != nil {
			return damage("frame %d: %w", j.next-1, err)
		}
	}
}

// find returns the payload of the next frame, which begins at this place in either copy. It
// returns nil when neither is whole.
func (j *journal) find(b []byte, at int) []byte {
	for _, c := range [][]byte{b[at:journalSize], b[journalSize+at:]} {
		if number, payload := j.frameIn(c); number == j.next && payload != nil {
			return payload
		}
	}
	return nil
}

// frameIn reads the frame at the beginning of b. The payload is nil when it is not whole.
func (j *journal) frameIn(b []byte) (number uint64, payload []byte) {
	if len(b) < frameHead {
		return 0, nil
	}
	head, b := b[:frameHead], b[frameHead:]
	length := min(uint64(binary.BigEndian.Uint32(head[8:])), uint64(len(b)))
	if j.checksum(head[:12], b[:length]) == binary.BigEndian.Uint32(head[12:]) {
		payload = b[:length]
	}
	return binary.BigEndian.Uint64(head), payload
}

func (j *journal) checksum(head, payload []byte) uint32 {
	return crc32.Update(crc32.Update(crc32.Checksum(j.id[:], castagnoli), castagnoli, head), castagnoli, payload)
}

// write adds changes, durably. It returns false when there is no room for them: then they go
// to the table, with those that the journal has, and begin is called.
func (j *journal) write(changes Records) (bool, error) {
	b := appendChanges(append(j.frame[:0], make([]byte, frameHead)...), changes)
	j.frame = b
	if j.end+len(b) > watermarkAt {
		return false, nil
	}
	binary.BigEndian.PutUint64(b, j.next)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-frameHead))
	binary.BigEndian.PutUint32(b[12:], j.checksum(b[:12], b[frameHead:]))
	for _, begin := range []int{0, journalSize} {
		if _, err := j.file.WriteAt(b, int64(begin+j.end)); err != nil {
			return false, err
		}
	}
	if err := j.flush(); err != nil {
		return false, err
	}
	j.end += len(b)
	j.next++
	maps.Copy(j.changes, changes)
	return true, j.setWatermark(j.next)
}

func (j *journal) flush() error {
	if err := flush(j.file); err != nil {
		return fmt.Errorf("flush: %w", err)
	}
	j.flushed = j.watermark
	return nil
}

// changeHead is what stands before a key and its value: their lengths. That of a value is one
// more, so that 0 removes the record.
const changeHead = 8

func appendChanges(b []byte, changes Records) []byte {
	for key, value := range changes {
		length := uint32(0)
		if value != nil {
			length = uint32(len(value)) + 1
		}
		b = binary.BigEndian.AppendUint32(b, uint32(len(key)))
		b = binary.BigEndian.AppendUint32(b, length)
		b = append(append(b, key...), value...)
	}
	return b
}

// addChanges adds those in b to changes.
func addChanges(changes Records, b []byte) error {
	for len(b) > 0 {
		if len(b) < changeHead {
			return errors.New("truncated change")
		}
		key, length := uint64(binary.BigEndian.Uint32(b)), uint64(binary.BigEndian.Uint32(b[4:]))
		b = b[changeHead:]
		end := key + max(length, 1) - 1
		if end > uint64(len(b)) {
			return errors.New("truncated change")
		}
		if changes[string(b[:key])] = nil; length > 0 {
			changes[string(b[:key])] = b[key:end:end]
		}
		b = b[end:]
	}
	return nil
}

// begin is called when the table has all changes.
func (j *journal) begin() {
	j.end = len(j.id)
	clear(j.changes)
}
