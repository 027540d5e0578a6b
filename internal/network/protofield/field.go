// Package protofield writes and reads single fields of protobuf messages. It is for renewals, which are
// nearly all of the traffic, and for which the generated messages cost several allocations each.
//
// A codec built on it must have a property test that compares it with package proto, and must pass any
// message that it does not recognize to package proto.
package protofield

import (
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// AppendNumber appends a varint field, unless v is zero.
func AppendNumber(b []byte, field protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), v)
}

// AppendString appends a string field, unless s is empty. s must be valid UTF-8.
func AppendString(b []byte, field protowire.Number, s string) []byte {
	if s == "" {
		return b
	}
	return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), s)
}

// AppendMessage appends a field that contains the encoded message m.
func AppendMessage(b []byte, field protowire.Number, m []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), m)
}

// Reader reads the fields of a message in the order in which they were written. If the requested field is not the next
// one in the message, its method returns the zero value. The results are valid only if Complete returns true
// afterwards.
type Reader struct {
	unread  []byte
	invalid bool
}

// NewReader returns a Reader of the message m.
func NewReader(m []byte) Reader { return Reader{unread: m} }

// Complete reports whether the message is well-formed and has no fields other than those that were read.
func (r *Reader) Complete() bool { return !r.invalid && len(r.unread) == 0 }

// Number reads a varint field.
func (r *Reader) Number(field protowire.Number) uint64 {
	if !r.consumeTag(field, protowire.VarintType) {
		return 0
	}
	v, n := protowire.ConsumeVarint(r.unread)
	r.skip(n)
	return v
}

// Text reads a string field.
func (r *Reader) Text(field protowire.Number) string {
	b, _ := r.Message(field)
	if !utf8.Valid(b) {
		r.invalid = true
	}
	return string(b)
}

// Message reads a field that contains a message, and reports whether it is present.
func (r *Reader) Message(field protowire.Number) ([]byte, bool) {
	if !r.consumeTag(field, protowire.BytesType) {
		return nil, false
	}
	b, n := protowire.ConsumeBytes(r.unread)
	r.skip(n)
	return b, true
}

// consumeTag reports whether the next tag has the given field number and type, and skips the tag if so.
func (r *Reader) consumeTag(field protowire.Number, kind protowire.Type) bool {
	tag, n := protowire.ConsumeVarint(r.unread)
	if n < 0 || tag != protowire.EncodeTag(field, kind) {
		return false
	}
	r.skip(n)
	return true
}

// skip advances by n bytes, where n comes from a protowire.Consume function. A negative n marks the message as invalid.
func (r *Reader) skip(n int) {
	if n < 0 {
		r.unread, r.invalid = nil, true
		return
	}
	r.unread = r.unread[n:]
}
