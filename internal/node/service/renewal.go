package service

import (
	"time"

	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/network/protofield"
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
	o := protofield.AppendNumber(buffer[:0], fieldVerb, uint64(granter.Renew))
	o = protofield.AppendString(o, fieldName, r.Name)
	o = protofield.AppendString(o, fieldOwner, r.Owner)
	o = protofield.AppendNumber(o, fieldToken, r.Token)
	o = protofield.AppendNumber(o, fieldTTL, uint64(r.TTL))
	const tagAndLength = 3
	return protofield.AppendMessage(make([]byte, 0, tagAndLength+len(o)), fieldOperation, o)
}

// decodeRenewal reverses encodeRenewal. It returns false for a message with other fields or another order
// of fields, such as one from a later version, which the caller then passes to package proto.
func decodeRenewal(b []byte) (granter.Request, bool) {
	call := protofield.NewReader(b)
	operation, _ := call.Message(fieldOperation)
	o := protofield.NewReader(operation)
	if !call.Complete() || o.Number(fieldVerb) != uint64(granter.Renew) {
		return granter.Request{}, false
	}
	r := granter.Request{Verb: granter.Renew}
	r.Name = o.Text(fieldName)
	r.Owner = o.Text(fieldOwner)
	r.Token = o.Number(fieldToken)
	r.TTL = time.Duration(o.Number(fieldTTL))
	return r, o.Complete()
}
