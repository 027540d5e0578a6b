package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/program"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
)

// DuplicateSignalWindow is the time within which two signals count as one. timeout(1) sends its signal both to
// the process and to its group. Tests raise it.
var DuplicateSignalWindow = 500 * time.Millisecond

// StopInTwoSteps returns a handler of stop signals that calls begin for the first, and endWait for each later one that is
// not a duplicate of it. The handler is not safe for concurrent use.
func StopInTwoSteps(begin context.CancelCauseFunc, endWait func()) func(os.Signal) {
	var first time.Time
	return func(s os.Signal) {
		if first.IsZero() {
			first = time.Now()
			begin(program.InterruptedBy(s))
		} else if time.Since(first) > DuplicateSignalWindow {
			endWait()
		}
	}
}

// cancelOnSignal returns a context that the first SIGINT, SIGTERM or SIGHUP cancels. Until stop is called, a
// second signal exits the process.
func cancelOnSignal(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // respect nohup
		signal.Notify(signals, syscall.SIGHUP)
	}
	handle := StopInTwoSteps(cancel, func() {
		fmt.Fprintln(text.NewLog(os.Stderr), "raftlease: received a second signal, exiting immediately")
		os.Exit(ExitFailed)
	})
	var watch sync.WaitGroup
	watch.Go(func() {
		for s := range signals {
			handle(s)
		}
	})
	return ctx, func() {
		signal.Stop(signals)
		close(signals)
		cancel(nil)
		watch.Wait()
	}
}

// ExitAfterSignal returns the result of a command that runs until a signal ends ctx, and has stopped in order. It is nil except
// after SIGHUP. A service manager sends that signal for a reload, and may take exit code 0 as a reason not to restart the command.
func ExitAfterSignal(ctx context.Context) error {
	if errors.Is(context.Cause(ctx), program.ErrHangup) {
		return program.ExitError{Code: ExitHangup}
	}
	return nil
}

// Interruptible returns the result of f, or the cause of ctx once ctx has ended. It is for a read from a terminal or a
// pipe, which nothing can interrupt: after a signal, f keeps running until the process exits.
func Interruptible[T any](ctx context.Context, f func() (T, error)) (T, error) {
	var result, none T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = f()
		done <- err
	}()
	select {
	case err := <-done:
		if ctx.Err() == nil { // a signal may also have ended the input
			return result, err
		}
	case <-ctx.Done():
	}
	return none, LocalError(context.Cause(ctx))
}

// untilSignal is like Interruptible, with the context of a command that catches signals.
func untilSignal[T any](c *Invocation, f func() (T, error)) (T, error) {
	if c.signaled == nil {
		return f()
	}
	return Interruptible(c.signaled, f)
}
