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

const readAhead = 64 << 10

// ReadSnapshot reads a snapshot from r up to its end. What is not exactly the
// bytes that Write writes for some state is refused whole with a *FormatError:
// a cut or damaged one, bytes behind the end, a newer format, records out of
// order, twice or beyond the limits. An error of r itself is returned wrapped.
func ReadSnapshot(r io.Reader) (*Snapshot, error) {
	b := bufio.NewReaderSize(r, readAhead)
	d := &decoder{what: "snapshot", r: b}
	if magic := d.take("header", len(snapshotMagic)); d.err == nil && string(magic) != snapshotMagic {
		d.fail(0, "not a raftlease snapshot")
	}
	d.format(snapshotFormat)
	s := &Snapshot{contents: newContents(d.string("cluster id", maxName))}
	s.index = d.uvarint("index")
	at := d.off
	s.next = d.uvarint("next token")
	if s.next == 0 || s.next > maxToken+1 {
		d.fail(at, fmt.Sprintf("next token is %d, want 1 to 2^53", s.next))
	}
	records := d.uvarint("number of records")
	var tokens []uint64
	last := ""
	for i := uint64(0); i < records && d.err == nil; i++ {
		at = d.off
		l := d.record(s.index, s.next)
		if i > 0 && l.Name <= last {
			d.fail(at, "names are not in ascending byte order")
		}
		last = l.Name
		s.keep(l)
		if l.held() {
			s.live++
			tokens = append(tokens, l.Token)
		}
	}
	slices.Sort(tokens)
	if len(slices.Compact(tokens)) < s.live {
		d.fail(d.off, "duplicate token")
	}
	at = d.off
	// A state has one encoding, so what was read has the hash of what it became.
	if sum := d.take("checksum", sha256.Size); d.err == nil && s.Hash() != [sha256.Size]byte(sum) {
		d.fail(at, "checksum mismatch: the snapshot is corrupt")
	}
	if next, _ := b.Peek(len(notesMagic)); string(next) == notesMagic {
		s.Notes = d.notes()
	}
	if err := d.end(); err != nil {
		return nil, err
	}
	return s, nil
}

// notes reads what stands behind a state.
func (d *decoder) notes() (notes []byte) {
	d.take("header of the notes", len(notesMagic))
	for left := d.uvarint("size of the notes"); left > 0 && d.err == nil; {
		part := d.take("notes", int(min(left, readAhead)))
		notes, left = append(notes, part...), left-uint64(len(part))
	}
	at := d.off
	if sum := d.take("checksum of the notes", sha256.Size); d.err == nil && sha256.Sum256(notes) != [sha256.Size]byte(sum) {
		d.fail(at, "checksum mismatch: the notes are corrupt")
	}
	return notes
}

// record reads one record of a state at index with the next token next.
func (d *decoder) record(index, next uint64) *Lease {
	at := d.off
	l := &Lease{Name: d.string("name", maxName)}
	var f Faults
	f.identifier("name", l.Name)
	flags := d.number("flags", flagHeld|flagData)
	if flags == 0 {
		f.add("flags", "0", "1, 2 or 3")
	}
	l.Revision = d.uvarint("revision")
	if l.Revision > index {
		f.add("revision", fmt.Sprint(l.Revision), fmt.Sprintf("at most the index %d", index))
	}
	if flags&flagHeld != 0 {
		l.Owner = d.string("owner", maxName)
		f.identifier("owner", l.Owner)
		l.Token = d.uvarint("token")
		f.usedToken("token", l.Token, next)
		ms := d.uvarint("ttl")
		if ms == 0 || ms > uint64(maxTTL/time.Millisecond) {
			f.add("ttl", fmt.Sprint(ms, " ms"), "1 ms to 10 years")
		}
		l.TTL = time.Duration(ms) * time.Millisecond
		l.Written = d.order()
	}
	if flags&flagData != 0 {
		l.Data = bytes.Clone(d.bytes("data", maxData))
		l.DataToken = d.uvarint("data token")
		f.usedToken("data token", l.DataToken, next)
		if len(l.Data) == 0 || l.held() && l.DataToken > l.Token {
			f.add("data", fmt.Sprintf("%d bytes of token %d", len(l.Data), l.DataToken), "at least 1 byte, written with a token no higher than the live one")
		}
	}
	if f != nil {
		d.fail(at, f.String())
	}
	return l
}

func (f *Faults) usedToken(field string, token, next uint64) {
	if token == 0 || token >= next {
		f.add(field, fmt.Sprint(token), fmt.Sprintf("at least 1 and less than the next token %d", next))
	}
}
