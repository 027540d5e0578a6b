package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// A busy client sends the calls of holders over a link (package link), where one costs a fraction of
// what it does over HTTP/2. The link is only a faster way to the same handlers, under the same limits:
// whatever it does not carry goes over HTTP. It is opened by an upgrade of HTTP/1.1 (RFC 9110, 7.8).
//
// A request is the procedure (1 byte), the time that the caller waits (varint of nanoseconds, 0 for
// no limit) and the message. An answer is its kind (1 byte), and then what that kind says. The
// numbers are part of the wire format.
const (
	linkPath     = "/raftlease.link"
	linkProtocol = "raftlease-link/2"

	linkAcquire = 1
	linkRenew   = 2
	linkRelease = 4

	linkAnswered = 1 // the message
	linkRefused  = 2 // an ErrorDetail behind its length, and a text
	linkFailed   = 3 // a text: it may have been carried out
	linkDeclined = 4 // nothing was done: ask over HTTP

	// maxLinkCalls is how many calls may be under way on one link: more than a member takes.
	maxLinkCalls = 1 << 16
)

var errDeclined = errors.New("the link declined the call")

// Timeout returns the time until the deadline of ctx, at least 1 ns, or 0 if ctx has no deadline. It is
// plumbing, for passing a deadline to another process.
func Timeout(ctx context.Context) time.Duration {
	if at, ok := ctx.Deadline(); ok {
		return max(time.Until(at), 1)
	}
	return 0
}

func encodeRequest(procedure byte, timeout time.Duration, m proto.Message) ([]byte, error) {
	b := binary.AppendUvarint(append(make([]byte, 0, 128), procedure), uint64(timeout))
	return proto.MarshalOptions{}.MarshalAppend(b, m)
}

// decodeRequest returns nil for what is no request.
func decodeRequest(b []byte) (request proto.Message, timeout time.Duration) {
	if len(b) == 0 {
		return nil, 0
	}
	ns, n := binary.Uvarint(b[1:])
	if n <= 0 || time.Duration(ns) < 0 {
		return nil, 0
	}
	message := b[1+n:]
	switch b[0] {
	case linkAcquire:
		request = &pb.AcquireRequest{}
	case linkRenew:
		if r := decodeRenewal(message); r != nil {
			return r, time.Duration(ns)
		}
		request = &pb.RenewRequest{}
	case linkRelease:
		request = &pb.ReleaseRequest{}
	}
	if request == nil || proto.Unmarshal(message, request) != nil {
		return nil, 0
	}
	return request, time.Duration(ns)
}

// encodeAnswer returns the answer for what a handler has returned. The caller must not modify it.
func encodeAnswer(m proto.Message, err error) []byte {
	if err == nil && proto.Size(m) == 0 {
		return emptyAnswer
	}
	b := make([]byte, 0, 32)
	if err == nil {
		answer, failure := proto.MarshalOptions{}.MarshalAppend(append(b, linkAnswered), m)
		if err = failure; err == nil {
			return answer
		}
	}
	if errors.Is(err, errDeclined) {
		return append(b, linkDeclined)
	}
	if e, ok := errors.AsType[*connect.Error](err); ok && len(e.Details()) > 0 {
		return append(protowire.AppendBytes(append(b, linkRefused), e.Details()[0].Bytes()), e.Message()...)
	}
	return append(append(b, linkFailed), err.Error()...)
}

// decodeAnswer fills m, or returns the error of the handler, or errDeclined.
func decodeAnswer(b []byte, m proto.Message) error {
	if len(b) > 0 {
		switch kind, rest := b[0], b[1:]; kind {
		case linkAnswered:
			return proto.Unmarshal(rest, m)
		case linkRefused:
			var d pb.ErrorDetail
			if detail, n := protowire.ConsumeBytes(rest); n > 0 && proto.Unmarshal(detail, &d) == nil {
				return Error(&d, string(rest[n:]))
			}
		case linkFailed:
			return errors.New(string(rest))
		case linkDeclined:
			return errDeclined
		}
	}
	return fmt.Errorf("malformed or unsupported link response of %d bytes", len(b))
}
