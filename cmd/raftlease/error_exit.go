package main

import (
	"errors"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/program"
	"github.com/raftlease/raftlease/lease"
)

// Exit codes. The codes from 64 to 78 are the closest matches in sysexits.h. The codes from 124 up have the same
// meanings as in timeout(1) and shells.
const (
	exitOK              = 0
	exitFailed          = 1
	exitUsage           = 2
	exitRemoved         = 67 // the node was removed from its cluster
	exitUnavailable     = 69
	exitOutcomeUnknown  = 70
	exitLost            = 74
	exitHeld            = 75
	exitDenied          = 77
	exitMaxTimeExceeded = 124
	exitNotRunnable     = 126
	exitProgramNotFound = 127
)

// usageError reports an invalid command line.
type usageError struct{ error }

// localError reports a failure of this process, such as a node that cannot start. Its exit code is 1, even if it
// wraps an error from a cluster.
type localError struct{ error }

// exitCodeError is an error with an explicit exit code.
type exitCodeError struct {
	error
	code int
}

// exitStatus is an error that sets the exit code without printing a message. The run command passes on the exit code of its
// program in this way.
type exitStatus = program.ExitError

// exitCode returns the exit code for err. An unknown outcome takes precedence over the errors that may have
// caused it.
func exitCode(err error) int {
	var usage usageError
	var plain localError
	var coded exitCodeError
	var notStarted program.StartError
	var timeout program.TimeoutError
	var status exitStatus
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &usage), errors.Is(err, lease.ErrInvalid):
		return exitUsage
	case errors.As(err, &plain):
		return exitFailed
	case errors.As(err, &coded):
		return coded.code
	case errors.As(err, &notStarted):
		if notStarted.NotFound() {
			return exitProgramNotFound
		}
		return exitNotRunnable
	case errors.As(err, &timeout):
		return exitMaxTimeExceeded
	case errors.Is(err, lease.ErrUnknownOutcome):
		return exitOutcomeUnknown
	case errors.Is(err, lease.ErrDenied):
		return exitDenied
	case errors.Is(err, program.ErrInterrupted):
		return exitFailed
	case errors.Is(err, lease.ErrHeld):
		return exitHeld
	case errors.Is(err, lease.ErrLost):
		return exitLost
	case errors.Is(err, lease.ErrUnavailable), errors.Is(err, lease.ErrClosed):
		return exitUnavailable
	case errors.As(err, &status):
		return status.Code
	}
	return exitFailed
}
