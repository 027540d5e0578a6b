package rpc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/base/renewal"
	"github.com/raftlease/raftlease/internal/network/protofield"
	"github.com/raftlease/raftlease/transport/link"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// HasRenewalLink reports whether the link for renewals is open, so that StartRenew is likely to send its request. Only
// Renew and Acquire open that link.
func (l *linkClient) HasRenewalLink() bool { return l.renewalLink.link.Load() != nil }

// StartRenew is an asynchronous Renew (see package async) for a valid request, and uses only the link. The member
// responds within timeout. If NotSent reports true for the error, the renewal was not executed, and Renew can still
// send it over HTTP.
func (l *linkClient) StartRenew(t *async.Task, r renewal.Request, timeout time.Duration, done func(wantedBy string, err error)) {
	c := l.renewalLink.link.Load()
	if c == nil {
		done("", notSentError{errDeclined})
		return
	}
	c.Start(t, encodeRenewal(r, timeout), func(response []byte, err error) {
		if err == nil && bytes.Equal(response, emptyResponse) {
			done("", nil)
			return
		}
		var res pb.RenewResponse
		if err == nil {
			err = decodeResponse(response, &res)
		}
		if link.NotSent(err) || errors.Is(err, errDeclined) {
			err = notSentError{err}
		}
		done(res.WantedBy, err)
	})
}

// emptyResponse is the response to a call that succeeded and has no result, like nearly every renewal.
var emptyResponse = []byte{linkSucceeded}

// Field numbers of RenewRequest in lease.proto, and of google.protobuf.Duration.
const (
	fieldName  = 1
	fieldOwner = 2
	fieldToken = 3
	fieldTTL   = 4

	fieldSeconds = 1
	fieldNanos   = 2
)

// encodeRenewal encodes a valid renewal. It returns the same bytes as encodeRequest, with only one allocation.
func encodeRenewal(r renewal.Request, timeout time.Duration) []byte {
	var ttlBuffer [24]byte
	ttl := protofield.AppendNumber(ttlBuffer[:0], fieldSeconds, uint64(r.TTL/time.Second))
	ttl = protofield.AppendNumber(ttl, fieldNanos, uint64(r.TTL%time.Second))

	var buffer [128]byte
	b := binary.AppendUvarint(append(buffer[:0], linkRenew), uint64(timeout))
	b = protofield.AppendString(b, fieldName, r.Name)
	b = protofield.AppendString(b, fieldOwner, r.Owner)
	b = protofield.AppendNumber(b, fieldToken, r.Token)
	return bytes.Clone(protofield.AppendMessage(b, fieldTTL, ttl))
}

// decodeRenewal is a fast replacement for proto.Unmarshal, for messages from encodeRenewal. It returns nil if the
// message has other fields, or has its fields in another order.
func decodeRenewal(b []byte) *pb.RenewRequest {
	decoded := &struct {
		request pb.RenewRequest
		ttl     durationpb.Duration
	}{}
	message := protofield.NewReader(b)
	decoded.request.Name = message.Text(fieldName)
	decoded.request.Owner = message.Text(fieldOwner)
	decoded.request.Token = message.Number(fieldToken)
	encodedTTL, hasTTL := message.Message(fieldTTL)
	ttl := protofield.NewReader(encodedTTL)
	decoded.ttl.Seconds = int64(ttl.Number(fieldSeconds))
	decoded.ttl.Nanos = int32(ttl.Number(fieldNanos))
	if !hasTTL || !message.Complete() || !ttl.Complete() {
		return nil
	}
	decoded.request.Ttl = &decoded.ttl
	return &decoded.request
}
