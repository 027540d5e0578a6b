package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// FormatError reports that this build cannot decode a log entry or a snapshot. No part of it was applied.
type FormatError struct {
	What   string // "log entry" or "snapshot"
	Offset int64  // position of the invalid byte
	Why    string // the field, its value and what is allowed
	Newer  bool   // the format version or command kind is newer than this build knows
}

// Error implements error.
func (e *FormatError) Error() string {
	return fmt.Sprintf("%s, byte %d: %s", e.What, e.Offset, e.Why)
}

// decoder reads the numbers and strings of log entries and snapshots from r. After the first error, every read returns
// zero. It checks each length in the input against a fixed limit before it allocates memory.
type decoder struct {
	inputName string
	r         interface {
		io.Reader
		io.ByteReader
	}
	offset int64
	buf    []byte
	err    error
}

// fail records a format error at offset at.
func (d *decoder) fail(at int64, why string) { d.failWith(&FormatError{Offset: at, Why: why}) }

func (d *decoder) failWith(e *FormatError) {
	if d.err == nil {
		e.What = d.inputName
		d.err = e
	}
}

// failRead records a read error in a field that begins at offset at.
func (d *decoder) failRead(at int64, field string, err error) {
	switch {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		d.fail(at, field+" is missing: the data is truncated")
	case d.err == nil:
		d.err = fmt.Errorf("read %s: %w", d.inputName, err)
	}
}

// read returns the next n bytes, or nil after an error. They are valid until the next call.
func (d *decoder) read(field string, n int) []byte {
	if d.err != nil {
		return nil
	}
	d.buf = slices.Grow(d.buf[:0], n)[:n]
	if _, err := io.ReadFull(d.r, d.buf); err != nil {
		d.failRead(d.offset, field, err)
		return nil
	}
	d.offset += int64(n)
	return d.buf
}

// uvarint reads a number, which must be in its shortest form.
func (d *decoder) uvarint(field string) (v uint64) {
	at := d.offset
	for shift := 0; d.err == nil; shift += 7 {
		b, err := d.r.ReadByte()
		switch {
		case err != nil:
			d.failRead(at, field, err)
		case shift == 63 && b > 1:
			d.fail(at, field+" is larger than 64 bits")
		case shift > 0 && b == 0:
			d.fail(at, field+" is padded, want the shortest form")
		}
		d.offset++
		v |= uint64(b&0x7f) << shift
		if b < 0x80 && d.err == nil {
			return v
		}
	}
	return 0
}

// number reads a number, and fails if it exceeds limit.
func (d *decoder) number(field string, limit int) int {
	at := d.offset
	n := d.uvarint(field)
	if n > uint64(limit) {
		d.fail(at, fmt.Sprintf("%s is %d, want at most %d", field, n, limit))
		return 0
	}
	return int(n)
}

// bytes reads a length, which must not exceed limit, and then that many bytes. They are valid until the next call.
func (d *decoder) bytes(field string, limit int) []byte {
	at := d.offset
	n := d.uvarint(field)
	if n > uint64(limit) {
		d.fail(at, fmt.Sprintf("%s has %d bytes, want at most %d", field, n, limit))
		return nil
	}
	return d.read(field, int(n))
}

func (d *decoder) string(field string, limit int) string { return string(d.bytes(field, limit)) }

// expectFormat reads the format version, which must be want.
func (d *decoder) expectFormat(want byte) {
	at := d.offset
	b := d.read("format", 1)
	if d.err != nil || b[0] == want {
		return
	}
	why := "a development version before the first release wrote it: move the files away, and start with an empty data directory"
	if b[0] > want {
		why = "a newer version of raftlease wrote it: run that version"
	}
	d.failWith(&FormatError{Offset: at, Why: fmt.Sprintf("format is %d, want %d: %s", b[0], want, why), Newer: b[0] > want})
}

// finish rejects trailing bytes and returns the first error.
func (d *decoder) finish() error {
	if d.err == nil {
		if _, err := d.r.ReadByte(); err == nil {
			d.fail(d.offset, "unexpected trailing bytes")
		} else if err != io.EOF {
			d.failRead(d.offset, "end", err)
		}
	}
	return d.err
}

// appendString appends s, truncated to limit bytes.
func appendString[T string | []byte](b []byte, s T, limit int) []byte {
	s = s[:min(len(s), limit)]
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
