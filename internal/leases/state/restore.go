package state

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"time"
)

const readBufferSize = 64 << 10

// The limit on the size of the notes. Package history writes less than 3 MiB for the ended grants, and less than 40 bytes
// for each live one.
const (
	maxNotesSize         = 16 << 20
	maxNotesSizePerGrant = 64
)

// ReadSnapshot reads a snapshot from r up to EOF. It returns a *FormatError for anything that Write does not produce:
// truncated or damaged data, trailing bytes, a newer format, or records that are unordered, duplicated or outside the
// limits. It wraps any error from r.
func ReadSnapshot(r io.Reader) (*Snapshot, error) {
	b := bufio.NewReaderSize(r, readBufferSize)
	d := &decoder{inputName: "snapshot", r: b}
	if magic := d.read("header", len(snapshotMagic)); d.err == nil && string(magic) != snapshotMagic {
		d.fail(0, "not a raftlease snapshot")
	}
	d.expectFormat(snapshotFormat)
	s := &Snapshot{contents: newContents(d.string("cluster id", maxNameLen))}
	s.index = d.uvarint("index")
	at := d.offset
	s.nextToken = d.uvarint("next token")
	if s.nextToken == 0 || s.nextToken > maxToken+1 {
		d.fail(at, fmt.Sprintf("next token is %d, want 1 to 2^53", s.nextToken))
	}
	records := d.uvarint("number of records")
	var tokens []uint64
	last := ""
	for i := uint64(0); i < records && d.err == nil; i++ {
		at = d.offset
		l := d.readRecord(s.index, s.nextToken)
		if i > 0 && l.Name <= last {
			d.fail(at, "names are not in ascending byte order")
		}
		last = l.Name
		s.store(l)
		if l.held() {
			s.liveGrants++
			tokens = append(tokens, l.Token)
		}
	}
	slices.Sort(tokens)
	if len(slices.Compact(tokens)) < s.liveGrants {
		d.fail(d.offset, "duplicate token")
	}
	at = d.offset
	// A state has exactly one encoding, so the hash of the decoded state is the hash of the bytes that were read.
	if sum := d.read("checksum", sha256.Size); d.err == nil && s.Hash() != [sha256.Size]byte(sum) {
		d.fail(at, "checksum mismatch: the snapshot is corrupt")
	}
	if next, _ := b.Peek(len(notesMagic)); string(next) == notesMagic { // finish reads on, and reports an error
		s.Notes = d.readNotes(maxNotesSize + maxNotesSizePerGrant*uint64(s.liveGrants))
	}
	if err := d.finish(); err != nil {
		return nil, err
	}
	return s, nil
}

// readNotes reads the optional section that follows the state, and may have limit bytes.
func (d *decoder) readNotes(limit uint64) (notes []byte) {
	d.read("header of the notes", len(notesMagic))
	at := d.offset
	left := d.uvarint("size of the notes")
	if left > limit {
		d.fail(at, fmt.Sprintf("the notes have %d bytes, want at most %d", left, limit))
	}
	for left > 0 && d.err == nil {
		part := d.read("notes", int(min(left, readBufferSize)))
		notes, left = append(notes, part...), left-uint64(len(part))
	}
	at = d.offset
	if sum := d.read("checksum of the notes", sha256.Size); d.err == nil && sha256.Sum256(notes) != [sha256.Size]byte(sum) {
		d.fail(at, "checksum mismatch: the notes are corrupt")
	}
	return notes
}

// readRecord reads one lease record and validates it against the snapshot's index and next token.
func (d *decoder) readRecord(index, next uint64) *Lease {
	at := d.offset
	l := &Lease{Name: d.string("name", maxNameLen)}
	var f Faults
	f.checkIdentifier("name", l.Name)
	flags := d.number("flags", flagHeld|flagData)
	if flags == 0 {
		f.add("flags", "0", "1, 2 or 3")
	}
	l.Revision = d.uvarint("revision")
	if l.Revision > index {
		f.add("revision", fmt.Sprint(l.Revision), fmt.Sprintf("at most the index %d", index))
	}
	if flags&flagHeld != 0 {
		l.Owner = d.string("owner", maxNameLen)
		f.checkIdentifier("owner", l.Owner)
		l.Token = d.uvarint("token")
		f.checkIssuedToken("token", l.Token, next)
		ms := d.uvarint("ttl")
		if ms == 0 || ms > uint64(maxTTL/time.Millisecond) {
			f.add("ttl", fmt.Sprint(ms, " ms"), "1 ms to 10 years")
		}
		l.TTL = time.Duration(ms) * time.Millisecond
		l.LastWrite = d.readOrder()
	}
	if flags&flagData != 0 {
		l.Data = bytes.Clone(d.bytes("data", maxDataLen))
		l.DataToken = d.uvarint("data token")
		f.checkIssuedToken("data token", l.DataToken, next)
		if len(l.Data) == 0 || (l.held() && l.DataToken > l.Token) {
			f.add("data", fmt.Sprintf("%d bytes of token %d", len(l.Data), l.DataToken), "at least 1 byte, written with a token no higher than the live one")
		}
	}
	if f != nil {
		d.fail(at, f.String())
	}
	return l
}

func (f *Faults) checkIssuedToken(field string, token, next uint64) {
	if token == 0 || token >= next {
		f.add(field, fmt.Sprint(token), fmt.Sprintf("at least 1 and less than the next token %d", next))
	}
}
