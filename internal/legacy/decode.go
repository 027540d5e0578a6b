package legacy

import (
	"encoding/binary"
	"errors"
)

var errMalformed = errors.New("not in the format of the first release")

// decoder reads the fields of format 1. After the first error every field reads as zero.
type decoder struct {
	b   []byte
	err error
}

func (d *decoder) fail() { d.b, d.err = nil, errMalformed }

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

// count reads the length of a list that has at most limit elements.
func (d *decoder) count(limit int) int {
	n := d.number()
	if n > uint64(limit) {
		d.fail()
		return 0
	}
	return int(n)
}

// bytes reads a length and that many bytes.
func (d *decoder) bytes() []byte {
	n := d.number()
	if n > uint64(len(d.b)) {
		d.fail()
		return nil
	}
	b := d.b[:n:n]
	d.b = d.b[n:]
	return b
}

func (d *decoder) string() string { return string(d.bytes()) }

func (d *decoder) session() session { return session{d.string(), d.string(), d.number()} }

// finish returns an error if a read failed or bytes are left over.
func (d *decoder) finish() error {
	if len(d.b) > 0 {
		d.fail()
	}
	return d.err
}
