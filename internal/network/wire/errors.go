package wire

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// sentinels maps the errors that have no fields to their codes. The first match wins. For example, a call that was
// canceled and has an unknown outcome is sent as an unknown outcome.
var sentinels = []struct {
	err  error
	code pb.ErrorCode
}{
	{lease.ErrNotFound, pb.ErrorCode_ERROR_CODE_NOT_FOUND},
	{lease.ErrUnknownOutcome, pb.ErrorCode_ERROR_CODE_UNKNOWN_OUTCOME},
	{lease.ErrClosed, pb.ErrorCode_ERROR_CODE_CLOSED},
	{lease.ErrUnavailable, pb.ErrorCode_ERROR_CODE_UNAVAILABLE},
	{context.Canceled, pb.ErrorCode_ERROR_CODE_UNAVAILABLE},
	{context.DeadlineExceeded, pb.ErrorCode_ERROR_CODE_UNAVAILABLE},
}

// Detail converts err, which must not be nil, into its protobuf message. An unrecognized error becomes
// ErrUnknownOutcome, because nothing is known about its effect.
func Detail(err error) *pb.ErrorDetail {
	var (
		held    *lease.HeldError
		lost    *lease.LostError
		invalid *lease.InvalidError
		full    *lease.FullError
		denied  *lease.DeniedError
	)
	switch {
	case errors.As(err, &denied):
		return &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_DENIED, Faults: faultsToProto(denied.Fault)}
	case errors.As(err, &full):
		return &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNAVAILABLE, Faults: faultsToProto(full.Fault)}
	case errors.As(err, &held):
		return &pb.ErrorDetail{
			Code: pb.ErrorCode_ERROR_CODE_HELD, Name: held.Name, Owner: held.Owner, Token: held.Token,
			Remaining: durationpb.New(held.Remaining),
		}
	case errors.As(err, &lost):
		return &pb.ErrorDetail{
			Code: pb.ErrorCode_ERROR_CODE_LOST, Name: lost.Name, Owner: lost.Owner, Token: lost.Token,
			Reason: string(lost.Reason), NewOwner: lost.NewOwner, NewToken: lost.NewToken,
		}
	case errors.As(err, &invalid):
		return &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_INVALID, Faults: faultsToProto(invalid.Faults...)}
	}
	starting, _ := errors.AsType[*lease.StartingError](err)
	for _, s := range sentinels {
		if errors.Is(err, s.err) {
			return &pb.ErrorDetail{Code: s.code, Starting: StartingMessage(starting)}
		}
	}
	return &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_UNKNOWN_OUTCOME}
}

// StartingMessage converts e into its protobuf message. It returns nil for nil.
func StartingMessage(e *lease.StartingError) *pb.Starting {
	if e == nil {
		return nil
	}
	m := &pb.Starting{Kind: e.Kind}
	if e.Remaining > 0 {
		m.Remaining = durationpb.New(e.Remaining)
	}
	return m
}

// Starting reverses StartingMessage.
func Starting(m *pb.Starting) *lease.StartingError {
	if m == nil {
		return nil
	}
	return &lease.StartingError{Kind: m.Kind, Remaining: m.Remaining.AsDuration()}
}

func faultsToProto(fs ...lease.Fault) (all []*pb.Fault) {
	for _, f := range fs {
		all = append(all, &pb.Fault{Field: f.Field, Value: f.Value, Allowed: f.Allowed})
	}
	return all
}

func faultFromProto(f *pb.Fault) lease.Fault {
	return lease.Fault{Field: f.GetField(), Value: f.GetValue(), Allowed: f.GetAllowed()}
}

// Err returns the error that d describes, or nil if d is nil. An unrecognized code, such as one from a newer version,
// becomes ErrUnknownOutcome.
func Err(d *pb.ErrorDetail) error {
	if d == nil {
		return nil
	}
	switch d.Code {
	case pb.ErrorCode_ERROR_CODE_HELD:
		return &lease.HeldError{Name: d.Name, Owner: d.Owner, Token: d.Token, Remaining: d.Remaining.AsDuration()}
	case pb.ErrorCode_ERROR_CODE_LOST:
		return &lease.LostError{
			Name: d.Name, Owner: d.Owner, Token: d.Token, Reason: lease.Reason(d.Reason),
			NewOwner: d.NewOwner, NewToken: d.NewToken,
		}
	case pb.ErrorCode_ERROR_CODE_INVALID:
		e := &lease.InvalidError{}
		for _, f := range d.Faults {
			e.Faults = append(e.Faults, faultFromProto(f))
		}
		return e
	case pb.ErrorCode_ERROR_CODE_DENIED:
		e := &lease.DeniedError{}
		if len(d.Faults) > 0 {
			e.Fault = faultFromProto(d.Faults[0])
		}
		return e
	}
	if d.Code == pb.ErrorCode_ERROR_CODE_UNAVAILABLE && len(d.Faults) > 0 {
		return &lease.FullError{Fault: faultFromProto(d.Faults[0])}
	}
	for _, s := range sentinels {
		if d.Code == s.code {
			return s.err
		}
	}
	return fmt.Errorf("%w: unknown error code %d from a newer version", lease.ErrUnknownOutcome, d.Code)
}
