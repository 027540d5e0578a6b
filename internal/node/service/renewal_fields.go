package service

import (
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// appendNumber appends a varint field, unless v is zero.
func appendNumber(b []byte, field protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), v)
}

// appendString appends a string field, unless s is empty. s must be valid UTF-8.
func appendString(b []byte, field protowire.Number, s string) []byte {
	if s == "" {
		return b
	}
	return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), s)
}

// appendMessage appends a field that contains the encoded message m.
func appendMessage(b []byte, field protowire.Number, m []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), m)
}

// fieldReader reads the fields of a message in the order in which they were written. If the requested field is not the next
// one in the message, its method returns the zero value. The results are valid only if complete returns true
// afterwards.
type fieldReader struct {
	unread  []byte
	invalid bool
}

// newFieldReader returns a fieldReader of the message m.
func newFieldReader(m []byte) fieldReader { return fieldReader{unread: m} }

// complete reports whether the message is well-formed and has no fields other than those that were read.
func (r *fieldReader) complete() bool { return !r.invalid && len(r.unread) == 0 }

// number reads a varint field.
func (r *fieldReader) number(field protowire.Number) uint64 {
	if !r.consumeTag(field, protowire.VarintType) {
		return 0
	}
	v, n := protowire.ConsumeVarint(r.unread)
	r.skip(n)
	return v
}

// text reads a string field.
func (r *fieldReader) text(field protowire.Number) string {
	b, _ := r.message(field)
	if !utf8.Valid(b) {
		r.invalid = true
	}
	return string(b)
}

// message reads a field that contains a message, and reports whether it is present.
func (r *fieldReader) message(field protowire.Number) ([]byte, bool) {
	if !r.consumeTag(field, protowire.BytesType) {
		return nil, false
	}
	b, n := protowire.ConsumeBytes(r.unread)
	r.skip(n)
	return b, true
}

// consumeTag reports whether the next tag has the given field number and type, and skips the tag if so.
func (r *fieldReader) consumeTag(field protowire.Number, kind protowire.Type) bool {
	tag, n := protowire.ConsumeVarint(r.unread)
	if n < 0 || tag != protowire.EncodeTag(field, kind) {
		return false
	}
	r.skip(n)
	return true
}

// skip advances by n bytes, where n comes from a protowire.Consume function. A negative n marks the message as invalid.
func (r *fieldReader) skip(n int) {
	if n < 0 {
		r.unread, r.invalid = nil, true
		return
	}
	r.unread = r.unread[n:]
}
