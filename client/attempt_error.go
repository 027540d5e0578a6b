package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlease/raftlease/internal/base/errchain"
	"github.com/raftlease/raftlease/internal/network/rpc"
	"github.com/raftlease/raftlease/internal/network/wire"
	"github.com/raftlease/raftlease/lease"
)

// refusalError returns the error for a definite answer. It adds the call's description, except to structured errors,
// which describe themselves.
func refusalError(spec callSpec, err error) error {
	if err == nil {
		return nil
	}
	var (
		held    *lease.HeldError
		lost    *lease.LostError
		invalid *lease.InvalidError
	)
	if errors.As(err, &held) || errors.As(err, &lost) || errors.As(err, &invalid) {
		return err
	}
	return errchain.In(spec.String(), err)
}

// giveUpError returns the error of a call that got no definite answer. It includes the text of the last attempt's error
// but does not wrap that error, so that the caller cannot mistake an attempt's timeout for the end of its own context.
func (spec callSpec) giveUpError(ctx context.Context, unknown bool, lastErr error) error {
	kind := lease.ErrUnavailable
	if unknown {
		kind = lease.ErrUnknownOutcome
	}
	var err error
	switch cause := context.Cause(ctx); {
	case cause == nil:
		err = fmt.Errorf("%w: %v", kind, lastErr)
	case errors.Is(cause, lease.ErrClosed) && !unknown:
		err = fmt.Errorf("%w (last attempt: %v)", cause, lastErr)
	default:
		err = fmt.Errorf("%w: %w (last attempt: %v)", kind, cause, lastErr)
	}
	return errchain.In(spec.String(), withMemberState(err, lastErr))
}

// attemptError names the member at which an attempt has failed with err. It leaves out the operation, which the call's
// error names.
func attemptError(m *member, err error) error {
	if d := rpc.Detail(err); d.GetCause() != "" {
		err = rpc.Error(d, d.Cause)
	}
	return fmt.Errorf("member %q: %w", m.addr, err)
}

// withMemberState adds to err what the error of an attempt says about the member's state, without changing its text.
func withMemberState(err, attemptErr error) error {
	if starting := startingOf(attemptErr); starting != nil {
		err = errchain.Attach(err, starting)
	}
	if reason := rpc.ReasonOf(attemptErr); reason != "" {
		err = errchain.Attach(err, reason)
	}
	return err
}

// startingOf returns the wait before the first grant that a member has reported in the error of an attempt, or nil.
func startingOf(attemptErr error) *lease.StartingError {
	return wire.Starting(rpc.Detail(attemptErr).GetStarting())
}

// isCountdown reports whether a member has reported in the error of an attempt when its new cluster begins to grant.
func isCountdown(attemptErr error) bool {
	starting := startingOf(attemptErr)
	return starting != nil && starting.Remaining > 0
}
