package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/supervise"
	"github.com/raftlease/raftlease/lease"
)

// exitStatus is an error that sets the exit code without printing a message. The run command uses it to pass on the
// exit code of its program.
type exitStatus struct{ code int }

func (e exitStatus) Error() string { return fmt.Sprintf("the program exited with code %d", e.code) }

// grantCheckInterval is the time between two checks of the grant while a program is being stopped.
const grantCheckInterval = 50 * time.Millisecond

// supervisedProgram is the part of *supervise.Job that stops a program. Tests replace it to run in virtual time.
type supervisedProgram interface {
	Signal(os.Signal) error
	KillIn(time.Duration)
}

// program runs one program under a grant.
type program struct {
	argv        []string
	env         []string // extra variables, in addition to those that describe the grant
	usesGuard   bool     // set for --shards and --cron: the program runs under a guard process, without a terminal
	streams     streams
	gracePeriod time.Duration // between SIGTERM and SIGKILL while the lease is held
	maxRunTime  time.Duration // 0 means no limit
	margin      time.Duration // between the end of the job's context and the grant's deadline
	keeper      *supervise.Keeper
	interrupt   context.CancelCauseFunc

	mu      sync.Mutex
	grant   lease.Grant
	started bool           // the program was started
	job     *supervise.Job // nil unless the program is running

	stopRequested bool // SIGTERM or SIGINT was forwarded
}

// run is the job function for lease.Run. It returns when the program and all its descendants have exited.
func (p *program) run(ctx context.Context, g lease.Grant) error {
	// Linux kills the program when the thread that started it exits, even if this process lives on. The thread
	// must therefore stay until the program has exited.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if !p.usesGuard {
		if err := p.keeper.BeginWithNote(ctx, encodeNote(g)); err != nil {
			return err
		}
	}
	job, err := p.start(ctx, g)
	if err != nil {
		return err
	}
	exited := make(chan int, 1)
	go func() { exited <- job.Wait(p.reportError) }()
	code, err := p.waitForExit(ctx, g, job, exited)
	stopped := p.stopForwarding()
	job.Close() // must precede End, after which the front process no longer expects the kill timer to fire
	if !p.usesGuard {
		// If a signal stopped the program, cancel ctx so that the run's outcome is "interrupted". A signal that reached
		// the program directly, such as Ctrl-C, shows only in the exit code.
		signal := syscall.Signal(code - 128)
		if err == nil && (stopped || signal == syscall.SIGINT || signal == syscall.SIGTERM || signal == syscall.SIGHUP) {
			p.interrupt(fmt.Errorf("%w by a signal", errInterrupted))
		}
		p.keeper.End()
	}
	if err == nil && code != 0 {
		err = exitStatus{code}
	}
	return err
}

// encodeNote encodes the name, owner and token of g for cli.onKeeperKilled.
func encodeNote(g lease.Grant) []byte {
	note, _ := json.Marshal(g) // cannot fail for these fields
	return note
}

// stopForwarding ends the forwarding of signals. It reports whether a signal asked the program to stop.
func (p *program) stopForwarding() (stopped bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.job = nil
	return p.stopRequested
}

// forwardSignal forwards s to the program, and reports whether the program is running.
func (p *program) forwardSignal(s os.Signal) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.job == nil {
		return false
	}
	var err error
	if s == syscall.SIGTERM || s == os.Interrupt {
		p.stopRequested = true
		err = p.job.Shutdown(s, p.gracePeriod)
	} else {
		err = p.job.Forward(s)
	}
	if err != nil {
		p.reportError(err)
	}
	return true
}

// start starts the program, unless ctx or the grant has ended.
func (p *program) start(ctx context.Context, g lease.Grant) (*supervise.Job, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := errors.Join(context.Cause(ctx), g.Check()); err != nil {
		return nil, err
	}
	p.grant = g
	start, cmd := p.keeper.Start, p.command(p.argv)
	if p.usesGuard {
		start, cmd.Stdin = p.keeper.StartApart, nil
	}
	// This process may be frozen as soon as the program runs, so a kill timer must be armed before that.
	cancelTimer, err := p.keeper.KillIn(p.killTimerDelay(g))
	if err != nil {
		return nil, startError(err)
	}
	defer cancelTimer()
	job, err := start(cmd)
	if err != nil {
		return nil, startError(err)
	}
	job.KillIn(p.killTimerDelay(g))
	p.started, p.job = true, job
	return job, nil
}

// command returns a command for argv with the grant in its environment.
func (p *program) command(argv []string) *exec.Cmd {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = p.streams.in, p.streams.out, p.streams.err
	cmd.Env = append(os.Environ(), "RAFTLEASE_NAME="+p.grant.Name, "RAFTLEASE_OWNER="+p.grant.Owner,
		"RAFTLEASE_TOKEN="+strconv.FormatUint(p.grant.Token, 10))
	cmd.Env = append(cmd.Env, p.env...)
	return cmd
}

// waitForExit returns the program's exit code. It stops the program when ctx ends or --max is exceeded.
func (p *program) waitForExit(ctx context.Context, g lease.Grant, job supervisedProgram, exited <-chan int) (int, error) {
	var timeout <-chan time.Time
	if p.maxRunTime > 0 {
		timeout = time.After(p.maxRunTime)
	}
	ticker := time.NewTicker(min(g.TTL/20, time.Second))
	defer ticker.Stop()
	for {
		p.armKillTimer(g, job)
		select {
		case code := <-exited:
			return code, nil
		case <-ctx.Done():
			return p.stop(g, job, exited), nil
		case <-timeout:
			return p.stop(g, job, exited), exitCodeError{fmt.Errorf("the program was stopped because it exceeded --max %v", p.maxRunTime), exitMaxTimeExceeded}
		case <-ticker.C:
		}
	}
}

// armKillTimer makes the kernel kill this process shortly before the deadline of g, in case it is frozen and
// cannot stop the program. The front process then kills the program.
func (p *program) armKillTimer(g lease.Grant, job supervisedProgram) {
	if g.Remaining() > 0 {
		job.KillIn(p.killTimerDelay(g))
	}
}

// killTimerDelay returns the delay after which the kill timer should fire. It leaves the last quarter of the margin for
// the front process to kill the program, because the front process may be slow.
func (p *program) killTimerDelay(g lease.Grant) time.Duration { return g.Remaining() + p.margin*3/4 }

// stop sends SIGTERM, and SIGKILL after the grace period. If the grant ends, it sends SIGKILL before the
// deadline even if the grace period has not passed.
func (p *program) stop(g lease.Grant, job supervisedProgram, exited <-chan int) int {
	p.signalJob(job, syscall.SIGTERM)
	kill := time.NewTimer(p.gracePeriod)
	defer kill.Stop()
	ticker := time.NewTicker(grantCheckInterval)
	defer ticker.Stop()
	for grantEnded, killed := false, false; ; {
		if !killed {
			p.armKillTimer(g, job)
		}
		if err := g.Check(); err != nil && !grantEnded {
			grantEnded = true
			kill.Reset(min(p.timeUntilKill(g, err), p.gracePeriod))
		}
		select {
		case code := <-exited:
			return code
		case <-kill.C:
			p.signalJob(job, syscall.SIGKILL)
			if !p.usesGuard { // a guard may not have passed the signal on yet, so a guarded program keeps its kill timer
				killed = true
				job.KillIn(0)
			}
		case <-ticker.C:
		}
	}
}

// timeUntilKill returns how long the program may keep running after its grant has ended with err. On expiry, lease.Run
// ends the grant one margin before the store does. If the grant ended for another reason, at least one margin remains
// until the store's deadline.
func (p *program) timeUntilKill(g lease.Grant, err error) time.Duration {
	left := p.margin
	var lost *lease.LostError
	if errors.As(err, &lost) && lost.Reason == lease.ReasonExpired {
		left += time.Until(g.Deadline()) // a process that was frozen notices the expiry late
	}
	if p.usesGuard {
		return left - p.margin*3/5 // all shards are lost at once, and their guards compete for the CPU
	}
	return left - p.margin*2/5
}

// forwardSignals forwards signals to the program. If the program has not started yet, a stop signal cancels the wait
// for the lease. If the program has exited, a stop signal cancels the wait for --at-least. The channel closes when the
// front process exits, and forwardSignals then kills the program.
func (p *program) forwardSignals(signals <-chan os.Signal) {
	for s := range signals {
		if !p.forwardSignal(s) && (s == os.Interrupt || s == syscall.SIGTERM || s == syscall.SIGHUP || s == syscall.SIGQUIT) {
			p.interrupt(interruptedBy(s))
		}
	}
	p.interrupt(fmt.Errorf("%w: the parent raftlease process has exited", errInterrupted))
	p.kill()
}

// kill kills the program if it is running.
func (p *program) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.job != nil {
		p.signalJob(p.job, syscall.SIGKILL)
	}
}

func (p *program) signalJob(job supervisedProgram, s os.Signal) {
	if err := job.Signal(s); err != nil {
		p.reportError(err)
	}
}

func (p *program) reportError(err error) { fmt.Fprintln(p.streams.err, "raftlease:", err) }

// runOnLost runs the command of --on-lost.
func (p *program) runOnLost(argv []string) error {
	runtime.LockOSThread() // as in run
	defer runtime.UnlockOSThread()
	job, err := p.keeper.Start(p.command(argv))
	if err != nil {
		return fmt.Errorf("run --on-lost command %q: %w", argv[0], err)
	}
	defer job.Close()
	timeout := time.AfterFunc(onLostTimeout, func() { p.signalJob(job, syscall.SIGKILL) })
	defer timeout.Stop()
	if code := job.Wait(p.reportError); code != 0 {
		return fmt.Errorf("run --on-lost command %q: exit code %d", argv[0], code)
	}
	return nil
}
