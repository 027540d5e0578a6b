package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/program"
	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/cmd/raftlease/supervise"
)

// duplicateSignalWindow is the time within which two signals count as one. timeout(1) sends its signal both to
// the process and to its group. Tests raise it.
var duplicateSignalWindow = 500 * time.Millisecond

// stopInTwoSteps returns a handler of stop signals that calls begin for the first, and endWait for each later one that is
// not a duplicate of it. The handler is not safe for concurrent use.
func stopInTwoSteps(begin context.CancelCauseFunc, endWait func()) func(os.Signal) {
	var first time.Time
	return func(s os.Signal) {
		if first.IsZero() {
			first = time.Now()
			begin(program.InterruptedBy(s))
		} else if time.Since(first) > duplicateSignalWindow {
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
	handle := stopInTwoSteps(cancel, func() {
		fmt.Fprintln(text.NewLog(os.Stderr), "raftlease: received a second signal, exiting immediately")
		os.Exit(exitFailed)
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

// handleServiceSignals handles signals for --shards and --cron, where the command outlives its programs. It forwards a
// reload signal to each program in running, and calls stop for each stop signal. It runs until the process exits.
func (c *cli) handleServiceSignals(keeper *supervise.Keeper, stop func(os.Signal), running *sync.Map) {
	file, ok := c.err.(*os.File)
	onTerminal := ok && term.IsTerminal(int(file.Fd()))
	for s := range keeper.Signals() {
		hangup := s == syscall.SIGHUP && onTerminal // otherwise SIGHUP asks for a reload
		switch {
		case hangup || s == os.Interrupt || s == syscall.SIGTERM || s == syscall.SIGQUIT:
			stop(s)
		case supervise.IsReload(s):
			for _, p := range running.Range {
				p.(*program.Program).ForwardSignal(s)
			}
		}
	}
	os.Exit(exitFailed) // the front process has exited; each guard kills its program when this process exits
}
