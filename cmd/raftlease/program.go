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

// exitStatus is the exit code of a program, if it is not 0.
type exitStatus struct{ code int }

func (e exitStatus) Error() string { return fmt.Sprintf("the program exited with code %d", e.code) }

// checkPause is the time between two checks of the grant while a program is being
// stopped.
const checkPause = 50 * time.Millisecond

// program runs one program under a grant.
type program struct {
	argv      []string
	env       []string // in addition to the grant
	guarded   bool     // one of many programs, as with --shards and --cron: it has a guard process and no terminal
	streams   streams
	grace     time.Duration // between TERM and KILL while the lease is held
	longest   time.Duration // that the program may run; 0 for ever
	margin    time.Duration // between the end of the job's context and the grant's deadline
	keeper    *supervise.Keeper
	interrupt context.CancelCauseFunc

	mu    sync.Mutex
	grant lease.Grant
	began bool           // the program was started
	job   *supervise.Job // while it runs

	stopped bool // SIGTERM or SIGINT was forwarded
}

// run is the function of lease.Run. It returns when nothing is left of the program.
func (p *program) run(ctx context.Context, g lease.Grant) error {
	// Linux kills the program when the thread ends that started it, which is not
	// the end of this process. So the thread stays until the program has ended.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if !p.guarded {
		if err := p.keeper.BeginWithNote(ctx, noteOf(g)); err != nil {
			return err
		}
	}
	job, err := p.start(ctx, g)
	if err != nil {
		return err
	}
	ended := make(chan int, 1)
	go func() { ended <- job.Wait(p.complain) }()
	code, err := p.attend(ctx, g, job, ended)
	stopped := p.forget()
	job.Close() // before End: from then on the front does not expect this process to be killed
	if !p.guarded {
		// Ending ctx makes the outcome "interrupted". The exit code reveals signals that
		// reached the program directly, such as Ctrl-C.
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

// noteOf encodes the name, owner and token of g for cli.keeperKilled.
func noteOf(g lease.Grant) []byte {
	note, _ := json.Marshal(g) // cannot fail for these fields
	return note
}

// forget ends the forwarding of signals. It reports whether a signal asked the program to stop.
func (p *program) forget() (stopped bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.job = nil
	return p.stopped
}

// pass forwards s to the program, and reports whether that is running.
func (p *program) pass(s os.Signal) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.job == nil {
		return false
	}
	var err error
	if s == syscall.SIGTERM || s == os.Interrupt {
		p.stopped = true
		err = p.job.Shutdown(s, p.grace)
	} else {
		err = p.job.Forward(s)
	}
	if err != nil {
		p.complain(err)
	}
	return true
}

// start starts the program, unless ctx has ended or the grant is over.
func (p *program) start(ctx context.Context, g lease.Grant) (*supervise.Job, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := errors.Join(context.Cause(ctx), g.Check()); err != nil {
		return nil, err
	}
	p.grant = g
	start, cmd := p.keeper.Start, p.command(p.argv)
	if p.guarded {
		start, cmd.Stdin = p.keeper.StartApart, nil
	}
	job, err := start(cmd)
	if err != nil {
		return nil, noProgram(err)
	}
	p.began, p.job = true, job
	return job, nil
}

// command returns a program with the grant in its environment.
func (p *program) command(argv []string) *exec.Cmd {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = p.streams.in, p.streams.out, p.streams.err
	cmd.Env = append(os.Environ(), "RAFTLEASE_NAME="+p.grant.Name, "RAFTLEASE_OWNER="+p.grant.Owner,
		"RAFTLEASE_TOKEN="+strconv.FormatUint(p.grant.Token, 10))
	cmd.Env = append(cmd.Env, p.env...)
	return cmd
}

// attend waits for the end of the program, and stops it when ctx ends or it has run
// for too long.
func (p *program) attend(ctx context.Context, g lease.Grant, job *supervise.Job, ended <-chan int) (int, error) {
	var late <-chan time.Time
	if p.longest > 0 {
		late = time.After(p.longest)
	}
	look := time.NewTicker(min(g.TTL/20, time.Second))
	defer look.Stop()
	for {
		p.killInTime(g, job)
		select {
		case code := <-ended:
			return code, nil
		case <-ctx.Done():
			return p.stop(g, job, ended), nil
		case <-late:
			return p.stop(g, job, ended), codedError{fmt.Errorf("the program was stopped because it exceeded --max %v", p.longest), exitTooLong}
		case <-look.C:
		}
	}
}

// killInTime lets the kernel end everything shortly before the deadline of g, if this
// process does not get to it.
func (p *program) killInTime(g lease.Grant, job *supervise.Job) {
	if left := g.Remaining(); left > 0 {
		job.KillIn(left + p.margin*3/4) // the rest is for the front, on a busy machine
	}
}

// stop sends TERM, and KILL after the grace; once the grant is over it sends KILL
// before the deadline.
func (p *program) stop(g lease.Grant, job *supervise.Job, ended <-chan int) int {
	p.send(job, syscall.SIGTERM)
	kill := time.NewTimer(p.grace)
	defer kill.Stop()
	look := time.NewTicker(checkPause)
	defer look.Stop()
	for over, killed := false, false; ; {
		if !killed {
			p.killInTime(g, job)
		}
		if err := g.Check(); err != nil && !over {
			over = true
			kill.Reset(min(p.left(g, err), p.grace))
		}
		select {
		case code := <-ended:
			return code
		case <-kill.C:
			p.send(job, syscall.SIGKILL)
			if killed = !p.guarded; killed { // a guard only has the order yet
				job.KillIn(0)
			}
		case <-look.C:
		}
	}
}

// left returns how long the program may go on after err ended its grant. Run ends a
// grant one margin before the deadline at the store; if the store has ended it
// earlier, at least one margin is left.
func (p *program) left(g lease.Grant, err error) time.Duration {
	left := p.margin
	var lost *lease.LostError
	if errors.As(err, &lost) && lost.Reason == lease.ReasonExpired {
		left += time.Until(g.Deadline()) // a process that was frozen sees it late
	}
	if p.guarded {
		return left - p.margin*3/5 // all shards are lost at once, and their guards have the machine to share
	}
	return left - p.margin*2/5
}

// forward passes signals on to the program. Before the program is started they end
// the wait for the lease, and after its end the wait of --at-least. When they end, so
// does the program.
func (p *program) forward(signals <-chan os.Signal) {
	for s := range signals {
		if !p.pass(s) && (s == os.Interrupt || s == syscall.SIGTERM || s == syscall.SIGHUP || s == syscall.SIGQUIT) {
			p.interrupt(interruptedBy(s))
		}
	}
	p.interrupt(fmt.Errorf("%w: the parent raftlease process has exited", errInterrupted))
	p.kill()
}

// kill kills the program, if it runs.
func (p *program) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.job != nil {
		p.send(p.job, syscall.SIGKILL)
	}
}

func (p *program) send(job *supervise.Job, s os.Signal) {
	if err := job.Signal(s); err != nil {
		p.complain(err)
	}
}

func (p *program) complain(err error) { fmt.Fprintln(p.streams.err, "raftlease:", err) }

// runOnLost runs the command of --on-lost.
func (p *program) runOnLost(argv []string) error {
	runtime.LockOSThread() // as in run
	defer runtime.UnlockOSThread()
	job, err := p.keeper.Start(p.command(argv))
	if err != nil {
		return fmt.Errorf("run --on-lost command %q: %w", argv[0], err)
	}
	defer job.Close()
	late := time.AfterFunc(onLostLimit, func() { p.send(job, syscall.SIGKILL) })
	defer late.Stop()
	if code := job.Wait(p.complain); code != 0 {
		return fmt.Errorf("run --on-lost command %q: exit code %d", argv[0], code)
	}
	return nil
}
