package service

import (
	"time"

	"github.com/raftlease/raftlease/internal/leases/granter"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Nearly all forwarded calls are renewals, and nearly all of those get the same response. They are encoded
// here without the generated messages, which cost several allocations each. In BenchmarkRenew, a follower
// renews a third more leases per second this way. The bytes are the same; property tests compare both directions with
// package proto.

// Field numbers of PeerCall and Operation in peer.proto.
const (
	fieldOperation = 2

	fieldVerb  = 1
	fieldName  = 2
	fieldOwner = 4
	fieldToken = 5
	fieldTTL   = 6
)

// emptyResponse is the response to an operation that succeeded and has no result.
var emptyResponse = encodeResponse(&pb.PeerAnswer{}, nil)

// renewalResponse returns the response to a forwarded renewal. The caller must not modify it.
func renewalResponse(wantedBy string, err error) []byte {
	if err == nil && wantedBy == "" {
		return emptyResponse
	}
	return encodeResponse(&pb.PeerAnswer{WantedBy: wantedBy}, err)
}

// encodeRenewal returns the PeerCall for a renewal that has passed lease.CheckRenew.
func encodeRenewal(r *granter.Request) []byte {
	var buffer [128]byte
	o := appendNumber(buffer[:0], fieldVerb, uint64(granter.Renew))
	o = appendString(o, fieldName, r.Name)
	o = appendString(o, fieldOwner, r.Owner)
	o = appendNumber(o, fieldToken, r.Token)
	o = appendNumber(o, fieldTTL, uint64(r.TTL))
	const tagAndLength = 3
	return appendMessage(make([]byte, 0, tagAndLength+len(o)), fieldOperation, o)
}

// decodeRenewal reverses encodeRenewal. It returns false for a message with other fields or another order
// of fields, such as one from a later version, which the caller then passes to package proto.
func decodeRenewal(b []byte) (granter.Request, bool) {
	call := newFieldReader(b)
	operation, _ := call.message(fieldOperation)
	o := newFieldReader(operation)
	if !call.complete() || o.number(fieldVerb) != uint64(granter.Renew) {
		return granter.Request{}, false
	}
	r := granter.Request{Verb: granter.Renew}
	r.Name = o.text(fieldName)
	r.Owner = o.text(fieldOwner)
	r.Token = o.number(fieldToken)
	r.TTL = time.Duration(o.number(fieldTTL))
	return r, o.complete()
}
