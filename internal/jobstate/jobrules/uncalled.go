package jobrules

import (
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/slotmark"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// A run whose function was never called restarts, whatever its options. That cannot call a time twice: only the run's own replica
// reports it, after it has decided not to call the function, and the report has no effect once another run has started.

// isAtMostOnce reports whether t is for a scheduled time whose function must not be called twice.
func (c *Change) isAtMostOnce(t jobrecord.Task) bool {
	return c.replica.Attempts <= 1 && !c.replica.Restartable && !t.Manual && !t.ScheduledAt.IsZero()
}

// awaitsFirstCall reports whether t restarts such a time. A pause does not extend its CatchUp. Unlike the restart that a former
// replica with Restartable has left, it was due when its run started.
func (c *Change) awaitsFirstCall(t jobrecord.Task) bool {
	f := c.Record.LastFailure
	return t.Reason == jobrecord.Restart && c.isAtMostOnce(t) && f != nil && !t.At.After(f.Started)
}

// restartCrashed restarts an uncalled run that another replica has recorded as crashed, unless a run or a command has followed.
func (c *Change) restartCrashed(e ending) {
	r := c.Record
	isLatest := r.Current == nil && r.LastRunFailed() && r.LastFailure.Token == e.Token && r.LastFailure.Outcome == jobstatus.OutcomeCrashed
	wasCanceled := r.Control != nil && r.Control.Token == e.Token && r.Control.Canceled
	next, waits := r.TaskFor(e.ScheduledAt)
	if r.Kind != jobstatus.KindCron || !isLatest || wasCanceled || waits != c.hasAttemptAfter(e) || next.IsRequest() {
		return
	}
	e.at = r.LastFailure.Ended
	restart := c.restartAfter(e)
	if c.replica.CatchUp == 0 || c.Now.Sub(restart.At) < c.replica.CatchUp {
		c.removeTasks(isFor(e.ScheduledAt))
		r.Tasks = append(r.Tasks, restart)
	}
}

// retryUncalled replaces the restart of an uncalled run by the next attempt if it is late. A long backoff may still be within CatchUp.
func (c *Change) retryUncalled(isLate func(jobrecord.Task) bool) {
	r := c.Record
	for i, t := range r.Tasks {
		if t.RetryAt.IsZero() || !isLate(t) || !jobrecord.WasUncalled(*r.LastFailure) {
			continue
		}
		r.Tasks[i] = jobrecord.Task{Reason: jobrecord.Retried, ScheduledAt: t.ScheduledAt, Manual: t.Manual, Attempt: t.Attempt + 1, At: t.RetryAt}
		c.plan.Changed = true
	}
}

// YieldToOnce drops the restart of an unmarked time if a caller of lease.Once has run that time or a later one. once is the mark in the
// job's lease, and writer the token of the grant that wrote it. Call it under that lease, before each start.
func (c *Change) YieldToOnce(once slotmark.Mark, writer uint64) {
	if writer > c.Record.LatestToken() {
		c.removeTasks(func(t jobrecord.Task) bool { return t.Unmarked && !once.IsOpen(t.ScheduledAt, c.Now) })
	}
}
