package program

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"
)

// abandonDelay is how long the command may take to exit after a signal has canceled its wait for the lease.
const abandonDelay = time.Second

// ErrFrontExited is the interruption of a keeper whose front process has exited.
var ErrFrontExited = fmt.Errorf("%w: the parent raftlease process has exited", ErrInterrupted)

// ForwardSignals forwards signals to the program. If the program has not started yet, a stop signal cancels the wait
// for the lease. If the program has exited, a stop signal cancels the wait for --at-least. The channel closes when the
// front process exits, and ForwardSignals then kills the program.
func (p *Program) ForwardSignals(signals <-chan os.Signal) {
	for s := range signals {
		if !p.ForwardSignal(s) && (s == os.Interrupt || s == syscall.SIGTERM || s == syscall.SIGHUP || s == syscall.SIGQUIT) {
			p.Interrupt(InterruptedBy(s))
		}
	}
	p.Interrupt(ErrFrontExited)
	p.kill()
}

// ForwardSignal forwards s to the program, and reports whether the program is running.
func (p *Program) ForwardSignal(s os.Signal) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.job == nil {
		return false
	}
	var err error
	if s == syscall.SIGTERM || s == os.Interrupt {
		p.stopRequested = true
		err = p.job.Shutdown(s, p.GracePeriod)
	} else {
		err = p.job.Forward(s)
	}
	if err != nil {
		p.reportError(err)
	}
	return true
}

// stopForwarding ends the forwarding of signals. It reports whether a signal asked the program to stop.
func (p *Program) stopForwarding() (stopped bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.job = nil
	return p.stopRequested
}

// kill kills the program if it is running.
func (p *Program) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.job != nil {
		p.signalJob(p.job, syscall.SIGKILL)
	}
}

// AbandonWait waits for abandonDelay and then calls exit, unless the program has started. Call it when a signal has
// canceled ctx. Without it, the exit could be slow: lease.Run first tries to release any grant that was in flight, which
// takes long if no member responds. Such a grant is rare, and expires after its TTL.
func (p *Program) AbandonWait(ctx context.Context, exit func()) {
	time.Sleep(abandonDelay)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.started {
		p.reportError(context.Cause(ctx))
		exit()
	}
}
