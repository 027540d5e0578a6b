package service

import (
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/raftlease/raftlease/internal/granter"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Nearly all forwarded calls are renewals, and nearly all of those get the same response. They are encoded
// here without the generated messages, which cost several allocations each. The bytes are the same;
// property tests compare both directions with package proto.

// Field numbers of PeerCall and Operation in peer.proto.
const (
	fieldOperation = 2

	fieldVerb  = 1
	fieldName  = 2
	fieldOwner = 4
	fieldToken = 5
	fieldTTL   = 6
)

// emptyAnswer is the response to an operation that succeeded and has no result.
var emptyAnswer = response(&pb.PeerAnswer{}, nil)

// renewalResponse returns the response to a forwarded renewal. The caller must not modify it.
func renewalResponse(wantedBy string, err error) []byte {
	if err == nil && wantedBy == "" {
		return emptyAnswer
	}
	return response(&pb.PeerAnswer{WantedBy: wantedBy}, err)
}

// encodeRenewal returns the PeerCall for a renewal that has passed lease.CheckRenew.
func encodeRenewal(r *granter.Request) []byte {
	var buffer [128]byte
	o := appendNumber(buffer[:0], fieldVerb, uint64(granter.Renew))
	o = appendText(o, fieldName, r.Name)
	o = appendText(o, fieldOwner, r.Owner)
	o = appendNumber(o, fieldToken, r.Token)
	o = appendNumber(o, fieldTTL, uint64(r.TTL))
	call := make([]byte, 0, protowire.SizeTag(fieldOperation)+protowire.SizeBytes(len(o)))
	return protowire.AppendBytes(protowire.AppendTag(call, fieldOperation, protowire.BytesType), o)
}

func appendNumber(b []byte, field protowire.Number, v uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), v)
}

func appendText(b []byte, field protowire.Number, s string) []byte {
	return protowire.AppendString(protowire.AppendTag(b, field, protowire.BytesType), s)
}

// decodeRenewal reverses encodeRenewal. It returns false for a message with other fields or another order
// of fields, such as one from a later version, which the caller then passes to package proto.
func decodeRenewal(b []byte) (granter.Request, bool) {
	call := fieldReader{rest: b}
	o := fieldReader{rest: call.bytes(fieldOperation)}
	if !call.complete() || o.number(fieldVerb) != uint64(granter.Renew) {
		return granter.Request{}, false
	}
	name := o.bytes(fieldName)
	owner := o.bytes(fieldOwner)
	token := o.number(fieldToken)
	ttl := o.number(fieldTTL)
	if !o.complete() || !utf8.Valid(name) || !utf8.Valid(owner) {
		return granter.Request{}, false
	}
	return granter.Request{Verb: granter.Renew, Name: string(name), Owner: string(owner), Token: token, TTL: time.Duration(ttl)}, true
}

// fieldReader reads the fields of a message in a fixed order. After a mismatch it returns zero values.
type fieldReader struct {
	rest     []byte
	mismatch bool
}

// complete reports whether the message had exactly the fields that were read.
func (r *fieldReader) complete() bool { return !r.mismatch && len(r.rest) == 0 }

func (r *fieldReader) number(field protowire.Number) uint64 {
	r.expect(field, protowire.VarintType)
	v, n := protowire.ConsumeVarint(r.rest)
	r.skip(n)
	return v
}

func (r *fieldReader) bytes(field protowire.Number) []byte {
	r.expect(field, protowire.BytesType)
	v, n := protowire.ConsumeBytes(r.rest)
	r.skip(n)
	return v
}

func (r *fieldReader) expect(field protowire.Number, kind protowire.Type) {
	tag, n := protowire.ConsumeVarint(r.rest)
	if tag != protowire.EncodeTag(field, kind) {
		n = -1
	}
	r.skip(n)
}

// skip advances by a length from package protowire, where a negative one is an error.
func (r *fieldReader) skip(n int) {
	if n < 0 {
		r.rest, r.mismatch = nil, true
		return
	}
	r.rest = r.rest[n:]
}
