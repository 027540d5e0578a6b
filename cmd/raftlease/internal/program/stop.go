package program

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// grantCheckInterval is the time between two checks of the grant while a program is being stopped.
const grantCheckInterval = 50 * time.Millisecond

// supervisedProgram is the part of *supervise.Job that stops a program. Tests replace it to run in virtual time.
type supervisedProgram interface {
	Signal(os.Signal) error
	KillIn(time.Duration)
}

// MarginFor returns the time to reserve for stopping a program before its lease expires. It is the value for both
// lease.Job.Margin and Program.Margin.
func MarginFor(ttl, gracePeriod time.Duration) time.Duration {
	return min(max(min(gracePeriod, ttl)*3/2, ttl/10), ttl/3)
}

// waitForExit returns the program's exit code. It stops the program when ctx ends or MaxRunTime is exceeded.
func (p *Program) waitForExit(ctx context.Context, g lease.Grant, job supervisedProgram, exited <-chan int) (int, error) {
	var timeout <-chan time.Time
	if p.MaxRunTime > 0 {
		timeout = time.After(p.MaxRunTime)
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
			return p.stop(g, job, exited), TimeoutError{p.MaxRunTime}
		case <-ticker.C:
		}
	}
}

// armKillTimer makes the kernel kill this process shortly before the deadline of g, in case it is frozen and
// cannot stop the program. The front process then kills the program.
func (p *Program) armKillTimer(g lease.Grant, job supervisedProgram) {
	if g.Remaining() > 0 {
		job.KillIn(p.killTimerDelay(g))
	}
}

// killTimerDelay returns the delay after which the kill timer should fire. It leaves the last quarter of the margin for
// the front process to kill the program, because the front process may be slow.
//
// chrony can slow the kernel's timers by a twelfth, and a frozen process cannot correct its timer. A long delay is
// therefore shortened so that an eighth of the margin is left even then (rule 33). The margin is at least a tenth of the
// TTL, so a timer at the normal rate still spares a process that resumes before its grant ends.
func (p *Program) killTimerDelay(g lease.Grant) time.Duration {
	left := g.Remaining()
	return min(left+p.Margin*3/4, (left+p.Margin*7/8)/12*11)
}

// stop sends SIGTERM, and SIGKILL after the grace period. If the grant ends, it sends SIGKILL before the
// deadline even if the grace period has not passed.
func (p *Program) stop(g lease.Grant, job supervisedProgram, exited <-chan int) int {
	p.signalJob(job, syscall.SIGTERM)
	kill := time.NewTimer(p.GracePeriod)
	defer kill.Stop()
	ticker := time.NewTicker(grantCheckInterval)
	defer ticker.Stop()
	for grantEnded, killed := false, false; ; {
		if !killed {
			p.armKillTimer(g, job)
		}
		if err := g.Check(); err != nil && !grantEnded {
			grantEnded = true
			kill.Reset(min(p.timeUntilKill(g, err), p.GracePeriod))
		}
		select {
		case code := <-exited:
			return code
		case <-kill.C:
			p.signalJob(job, syscall.SIGKILL)
			if !p.UsesGuard { // a guard may not have passed the signal on yet, so a guarded program keeps its kill timer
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
func (p *Program) timeUntilKill(g lease.Grant, err error) time.Duration {
	left := p.Margin
	var lost *lease.LostError
	if errors.As(err, &lost) && lost.Reason == lease.ReasonExpired {
		left += time.Until(g.Deadline()) // a process that was frozen notices the expiry late
	}
	if p.UsesGuard {
		return left - p.Margin*3/5 // all shards are lost at once, and their guards compete for the CPU
	}
	return left - p.Margin*2/5
}

func (p *Program) signalJob(job supervisedProgram, s os.Signal) {
	if err := job.Signal(s); err != nil {
		p.reportError(err)
	}
}
