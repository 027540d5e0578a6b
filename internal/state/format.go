package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// FormatError says that a log entry or a snapshot is not understood by this
// build. Nothing of it was applied.
type FormatError struct {
	What   string // "log entry" or "snapshot"
	Offset int64  // of the byte at fault
	Why    string // the field, its value and what is allowed
	Newer  bool   // it has the mark of a format or a command that this build does not know
}

// Error implements error.
func (e *FormatError) Error() string {
	return fmt.Sprintf("%s, byte %d: %s", e.What, e.Offset, e.Why)
}

// decoder takes the primitives of both formats from r. The first error sticks:
// everything after it reads as zero. What it allocates depends on what it has
// read, and not on what that says about itself.
type decoder struct {
	what string
	r    interface {
		io.Reader
		io.ByteReader
	}
	off int64
	buf []byte
	err error
}

// fail records a fault of the byte at offset at.
func (d *decoder) fail(at int64, why string) { d.refuse(&FormatError{Offset: at, Why: why}) }

func (d *decoder) refuse(e *FormatError) {
	if d.err == nil {
		e.What = d.what
		d.err = e
	}
}

// failed records an error of r in a field that begins at offset at.
func (d *decoder) failed(at int64, field string, err error) {
	switch {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		d.fail(at, field+" is missing: the data is truncated")
	case d.err == nil:
		d.err = fmt.Errorf("read %s: %w", d.what, err)
	}
}

// take returns the next n bytes, which are valid until the next call; nil on an
// error.
func (d *decoder) take(field string, n int) []byte {
	if d.err != nil {
		return nil
	}
	d.buf = slices.Grow(d.buf[:0], n)[:n]
	if _, err := io.ReadFull(d.r, d.buf); err != nil {
		d.failed(d.off, field, err)
		return nil
	}
	d.off += int64(n)
	return d.buf
}

// uvarint takes a number in its shortest form.
func (d *decoder) uvarint(field string) (v uint64) {
	at := d.off
	for shift := 0; d.err == nil; shift += 7 {
		b, err := d.r.ReadByte()
		switch {
		case err != nil:
			d.failed(at, field, err)
		case shift == 63 && b > 1:
			d.fail(at, field+" is larger than 64 bits")
		case shift > 0 && b == 0:
			d.fail(at, field+" is padded, want the shortest form")
		}
		d.off++
		v |= uint64(b&0x7f) << shift
		if b < 0x80 && d.err == nil {
			return v
		}
	}
	return 0
}

// number takes a number of at most limit.
func (d *decoder) number(field string, limit int) int {
	at := d.off
	n := d.uvarint(field)
	if n > uint64(limit) {
		d.fail(at, fmt.Sprintf("%s is %d, want at most %d", field, n, limit))
		return 0
	}
	return int(n)
}

// bytes takes a length of at most limit and that many bytes, as take does.
func (d *decoder) bytes(field string, limit int) []byte {
	at := d.off
	n := d.uvarint(field)
	if n > uint64(limit) {
		d.fail(at, fmt.Sprintf("%s has %d bytes, want at most %d", field, n, limit))
		return nil
	}
	return d.take(field, int(n))
}

func (d *decoder) string(field string, limit int) string { return string(d.bytes(field, limit)) }

// format takes the number of the format, which has to be want.
func (d *decoder) format(want byte) {
	at := d.off
	b := d.take("format", 1)
	if d.err != nil || b[0] == want {
		return
	}
	why := "a development version before the first release wrote it: start with an empty data directory"
	if b[0] > want {
		why = "a newer version of raftlease wrote it: run that version"
	}
	d.refuse(&FormatError{Offset: at, Why: fmt.Sprintf("format is %d, want %d: %s", b[0], want, why), Newer: b[0] > want})
}

// end refuses what is left.
func (d *decoder) end() error {
	if d.err == nil {
		if _, err := d.r.ReadByte(); err == nil {
			d.fail(d.off, "unexpected trailing bytes")
		} else if err != io.EOF {
			d.failed(d.off, "end", err)
		}
	}
	return d.err
}

// appendString appends s, cut to limit bytes.
func appendString[T string | []byte](b []byte, s T, limit int) []byte {
	s = s[:min(len(s), limit)]
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}
