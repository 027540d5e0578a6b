package cli

import (
	"errors"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/program"
	"github.com/raftlease/raftlease/lease"
)

// Exit codes. The codes from 64 to 78 are the closest matches in sysexits.h. The codes from 124 up have the same
// meanings as in timeout(1) and shells.
const (
	ExitOK              = 0
	ExitFailed          = 1
	ExitUsage           = 2
	ExitRemoved         = 67 // the node was removed from its cluster
	ExitUnavailable     = 69
	ExitOutcomeUnknown  = 70
	ExitLost            = 74
	ExitHeld            = 75
	ExitDenied          = 77
	ExitMaxTimeExceeded = 124
	ExitNotRunnable     = 126
	ExitProgramNotFound = 127
	ExitHangup          = 129
)

// UsageError marks err as the report of an invalid command line. Its exit code is ExitUsage.
func UsageError(err error) error { return usageError{err} }

// LocalError marks err as a failure of this process, such as a node that cannot start. Its exit code is ExitFailed, even if
// err comes from a cluster.
func LocalError(err error) error { return localError{err} }

// WithExitCode gives err an explicit exit code.
func WithExitCode(err error, code int) error { return exitCodeError{err, code} }

type (
	usageError    struct{ error }
	localError    struct{ error }
	exitCodeError struct {
		error
		code int
	}
)

// ExitCode returns the exit code for err. An unknown outcome takes precedence over the errors that may have
// caused it. A command returns a program.ExitError to set the exit code without printing a message.
func ExitCode(err error) int {
	var usage usageError
	var plain localError
	var coded exitCodeError
	var notStarted program.StartError
	var timeout program.TimeoutError
	var status program.ExitError
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &usage), errors.Is(err, lease.ErrInvalid):
		return ExitUsage
	case errors.As(err, &plain):
		return ExitFailed
	case errors.As(err, &coded):
		return coded.code
	case errors.As(err, &notStarted):
		if notStarted.NotFound() {
			return ExitProgramNotFound
		}
		return ExitNotRunnable
	case errors.As(err, &timeout):
		return ExitMaxTimeExceeded
	case errors.Is(err, lease.ErrUnknownOutcome):
		return ExitOutcomeUnknown
	case errors.Is(err, lease.ErrDenied):
		return ExitDenied
	case errors.Is(err, program.ErrInterrupted):
		return ExitFailed
	case errors.Is(err, lease.ErrHeld):
		return ExitHeld
	case errors.Is(err, lease.ErrLost):
		return ExitLost
	case errors.Is(err, lease.ErrUnavailable), errors.Is(err, lease.ErrClosed):
		return ExitUnavailable
	case errors.As(err, &status):
		return status.Code
	}
	return ExitFailed
}
