package program

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// ErrInterrupted is the cause of a context that a signal ended.
var ErrInterrupted = errors.New("interrupted")

// ErrHangup is the ErrInterrupted of SIGHUP.
var ErrHangup = fmt.Errorf("%w by SIGHUP", ErrInterrupted)

// InterruptedBy returns an error that wraps ErrInterrupted and names the signal s, such as "SIGINT".
func InterruptedBy(s os.Signal) error {
	if s == syscall.SIGHUP {
		return ErrHangup
	}
	names := map[os.Signal]string{os.Interrupt: "SIGINT", syscall.SIGTERM: "SIGTERM", syscall.SIGQUIT: "SIGQUIT"}
	return fmt.Errorf("%w by %s", ErrInterrupted, cmp.Or(names[s], fmt.Sprint(s)))
}

// ExitError reports the exit code of a program, or 128 plus the number of the signal that ended it.
type ExitError struct{ Code int }

// Error implements error.
func (e ExitError) Error() string { return fmt.Sprintf("the program exited with code %d", e.Code) }

// StartError reports a program that could not be started.
type StartError struct{ Err error }

// Error implements error.
func (e StartError) Error() string { return e.Err.Error() }

// NotFound reports whether the program does not exist, as opposed to one that cannot be executed.
func (e StartError) NotFound() bool {
	return errors.Is(e.Err, exec.ErrNotFound) || errors.Is(e.Err, fs.ErrNotExist)
}

// TimeoutError reports a program that was stopped because it ran for longer than Program.MaxRunTime.
type TimeoutError struct{ Limit time.Duration }

// Error implements error.
func (e TimeoutError) Error() string {
	return fmt.Sprintf("the program was stopped because it exceeded --max %v", e.Limit)
}
