package rpc

import (
	"errors"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// connectCodes maps error codes to Connect codes, for clients that do not read error details.
// proto/raftlease/v1/lease.proto documents the mapping.
var connectCodes = map[pb.ErrorCode]connect.Code{
	pb.ErrorCode_ERROR_CODE_INVALID:         connect.CodeInvalidArgument,
	pb.ErrorCode_ERROR_CODE_HELD:            connect.CodeFailedPrecondition,
	pb.ErrorCode_ERROR_CODE_LOST:            connect.CodeAborted,
	pb.ErrorCode_ERROR_CODE_NOT_FOUND:       connect.CodeNotFound,
	pb.ErrorCode_ERROR_CODE_UNAVAILABLE:     connect.CodeUnavailable,
	pb.ErrorCode_ERROR_CODE_UNKNOWN_OUTCOME: connect.CodeUnknown,
	pb.ErrorCode_ERROR_CODE_CLOSED:          connect.CodeUnavailable,
	pb.ErrorCode_ERROR_CODE_DENIED:          connect.CodePermissionDenied,
}

// Error returns the error with which a handler sends d and a human-readable text to its caller. The
// Connect code follows from the code of d.
func Error(d *pb.ErrorDetail, text string) error {
	code, ok := connectCodes[d.GetCode()]
	if !ok {
		code = connect.CodeUnknown
	}
	e := connect.NewError(code, errors.New(text))
	if detail, err := connect.NewErrorDetail(d); err == nil {
		e.AddDetail(detail)
	}
	return e
}

// Detail returns a copy of the structured error in err, or nil if err has none, as after a network failure.
func Detail(err error) *pb.ErrorDetail {
	var e *connect.Error
	if !errors.As(err, &e) {
		return nil
	}
	for _, detail := range e.Details() {
		if m, err := detail.Value(); err == nil {
			if d, ok := m.(*pb.ErrorDetail); ok {
				return proto.CloneOf(d)
			}
		}
	}
	return nil
}

// notSentError marks a call that never left this process.
type notSentError struct{ error }

func (e notSentError) Unwrap() error { return e.error }

// NotSent reports whether the call that returned err never left this process, and so was not executed.
func NotSent(err error) bool {
	var e notSentError
	return errors.As(err, &e)
}
