package legacy

import (
	"encoding/binary"
	"errors"
)

var errMalformed = errors.New("not in the format of the first release")

// decoder reads the fields of format 1. After the first error every field reads as zero.
type decoder struct {
	unread []byte
	err    error
}

func (d *decoder) fail() { d.unread, d.err = nil, errMalformed }

func (d *decoder) readNumber() uint64 {
	v, n := binary.Uvarint(d.unread)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.unread = d.unread[n:]
	return v
}

// readListLength reads the length of a list that has at most limit elements.
func (d *decoder) readListLength(limit int) int {
	n := d.readNumber()
	if n > uint64(limit) {
		d.fail()
		return 0
	}
	return int(n)
}

// readBytes reads a length and that many bytes.
func (d *decoder) readBytes() []byte {
	n := d.readNumber()
	if n > uint64(len(d.unread)) {
		d.fail()
		return nil
	}
	b := d.unread[:n:n]
	d.unread = d.unread[n:]
	return b
}

func (d *decoder) readString() string { return string(d.readBytes()) }

func (d *decoder) readSession() session {
	return session{d.readString(), d.readString(), d.readNumber()}
}

// finish returns an error if a read failed or bytes are left over.
func (d *decoder) finish() error {
	if len(d.unread) > 0 {
		d.fail()
	}
	return d.err
}
