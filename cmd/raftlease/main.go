// Command raftlease runs a node of a cluster that grants leases, and asks a
// running cluster from the shell.
//
// What is promised: results go to stdout and everything else to stderr, with
// -o json stdout is JSON and nothing but that, and the exit code tells a refusal
// (75 held by another, 74 lost, 77 not allowed) from a cluster that does not answer (69) and from
// an outcome that nobody knows (70), as the errors of package lease do (G6).
//
// The command run keeps a lease while a program runs, and ends the program before
// anybody else may have it.
//
// What is not: the command acquire does not keep what it acquires. The grant ends
// with its ttl unless somebody renews it. And what run can end is said by package
// supervise: give the token to whatever the program changes (G7).
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/supervise"
)

func main() {
	supervise.Guard()
	os.Exit(run(context.Background(), os.Args[1:], streams{in: os.Stdin, out: os.Stdout, err: os.Stderr}, os.LookupEnv))
}

// errInterrupted is the cause of a context that a signal ended.
var errInterrupted = errors.New("interrupted")

// repeated is the time in which two signals count as one: timeout sends its signal to
// the process and to its group.
const repeated = 500 * time.Millisecond

// interruptible returns a context that the first SIGINT, SIGTERM or SIGHUP ends. A later one
// ends the process, until stop is called.
func interruptible(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as nohup has it
		signal.Notify(signals, syscall.SIGHUP)
	}
	var watch sync.WaitGroup
	watch.Go(func() {
		select {
		case s := <-signals:
			cancel(fmt.Errorf("%w by signal %v", errInterrupted, s))
		case <-ctx.Done():
		}
		for first := time.Now(); ; {
			_, again := <-signals
			if !again {
				return
			}
			if time.Since(first) > repeated {
				fmt.Fprintln(os.Stderr, "raftlease: second signal, exiting at once")
				os.Exit(exitFailed)
			}
		}
	})
	return ctx, func() {
		signal.Stop(signals)
		close(signals)
		cancel(nil)
		watch.Wait()
	}
}
