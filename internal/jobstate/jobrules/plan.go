package jobrules

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/slotmark"
)

// Turn tells when a replica may start a task. wait is the time that is left until then, including the time until the task
// is due. turn is the delay that the replica adds of its own accord, which does not count against CatchUp. Safety depends
// on neither.
type Turn func(jobrecord.Task) (wait, turn time.Duration)

// Plan is what a replica does next.
type Plan struct {
	Task     *jobrecord.Task // the run to start, with [Change.Start]
	DueSince time.Time       // since when the job has had this work, or work that it replaces
	Changed  bool            // the record must be stored, even without a run
	Wait     time.Duration   // the time until there is something to do, if the record stays the same; 0 for never
	Finished bool            // a start-up task has ended for this replica
	Err      error           // set if it has ended without a success
}

// Plan records what the passing of time has decided, and chooses the next run of a cron job or a start-up task. The record
// must have no current run. once is the mark of lease.Once in the job's lease.
func (c *Change) Plan(turn Turn, once slotmark.Mark) Plan {
	if c.replica.Kind == jobrecord.KindStartup {
		c.planStartup(turn)
	} else {
		c.planCron(turn, once)
	}
	return c.plan
}

func (c *Change) wakeIn(d time.Duration) {
	if d > 0 && (c.plan.Wait == 0 || d < c.plan.Wait) {
		c.plan.Wait = d
	}
}

// hasTurn reports whether the replica may act on t now. If not, the plan wakes it when it may.
func (c *Change) hasTurn(turn Turn, t jobrecord.Task) bool {
	wait, _ := turn(t)
	c.wakeIn(wait)
	return wait <= 0
}

// choose makes t the plan's run if it is the replica's turn, and reports whether it is.
func (c *Change) choose(turn Turn, t jobrecord.Task) bool {
	if c.hasTurn(turn, t) {
		c.plan.Task, c.plan.DueSince = &t, t.At
	}
	return c.plan.Task != nil
}

func (c *Change) isTooLate(turn Turn, t jobrecord.Task) bool {
	_, own := turn(t)
	return c.replica.CatchUp > 0 && !t.IsRequest() && c.Now.Sub(t.At)-own > c.replica.CatchUp
}

func (c *Change) planCron(turn Turn, once slotmark.Mark) {
	r, p := c.Record, c.replica
	paused := r.Pause.Active(c.Now)
	if paused {
		c.wakeIn(r.Pause.Until.Sub(c.Now))
	}
	var due time.Time
	if c.shareSchedule() && !(p.EveryTime && (paused || len(r.Tasks) >= MaxTasks)) {
		due = c.dueTime()
	}
	if reason := c.skipReason(turn, once, due); reason != "" {
		if !c.hasTurn(turn, p.scheduled(due)) {
			return
		}
		c.closeTime(due, reason)
		due = time.Time{}
	}
	if next := p.scheduled(p.Next(c.Now.Add(-p.Offset))); due.IsZero() {
		c.hasTurn(turn, next)
	} else {
		c.wakeIn(next.At.Sub(c.Now))
	}
	c.applyPause()
	c.dropTasks(jobrecord.ReasonOnce, func(t jobrecord.Task) bool {
		return t.Reason == jobrecord.Scheduled && t.ScheduledAt.Equal(once.Latest)
	})
	held := func(t jobrecord.Task) bool { return paused && !t.Manual || t.ScheduledAt.IsZero() }
	c.dropTasks(p.LateReason(), func(t jobrecord.Task) bool {
		late := !held(t) && c.isTooLate(turn, t)
		if late && t.Reason != jobrecord.Scheduled {
			c.TooLate = append(c.TooLate, t)
		}
		return late
	})
	c.chooseRun(turn, slices.DeleteFunc(slices.Clone(r.Tasks), held), due)
}

// applyPause ends the attempts that a pause ends. Those that it only delays become due when it is over.
func (c *Change) applyPause() {
	r := c.Record
	if r.Pause == nil {
		return
	}
	paused := r.Pause.Active(c.Now)
	if !c.replica.EveryTime {
		c.dropTasks(reasonPaused, func(t jobrecord.Task) bool {
			if t.Reason == jobrecord.Scheduled {
				return !t.At.After(c.Now) && c.pauseSkips(t)
			}
			return paused && !t.Manual && t.Reason != jobrecord.Restart
		})
	}
	for i, t := range r.Tasks {
		switch {
		case paused:
			c.wakeIn(t.At.Sub(c.Now))
		case !t.Manual && (t.Reason == jobrecord.Restart || t.Reason == jobrecord.Retried && c.replica.EveryTime):
			r.Tasks[i].At = later(t.At, earlier(r.Pause.Until, c.Now))
		}
	}
	if !paused {
		r.Pause, c.plan.Changed = nil, true
	}
}

// chooseRun picks among the tasks that may run and the scheduled time that is due, which may be zero. The order is a
// restart, an operator's request, a further attempt, the rerun of a range, and the due time, with two exceptions:
//
//   - Without EveryTime, the due time goes before restarts and attempts.
//   - After a manual run, the due time goes before requests, so that neither can keep the other waiting for ever.
func (c *Change) chooseRun(turn Turn, tasks []jobrecord.Task, due time.Time) {
	r := c.Record
	restart := slices.IndexFunc(tasks, func(t jobrecord.Task) bool { return t.Reason == jobrecord.Restart })
	attemptsFirst := due.IsZero() || c.replica.EveryTime
	requestsFirst := due.IsZero() || restart < 0 && (len(r.Recent) == 0 || !r.Recent[0].Manual)
	if restart >= 0 && attemptsFirst {
		c.choose(turn, tasks[restart])
		return
	}
	if i := slices.IndexFunc(tasks, jobrecord.Task.IsRequest); i >= 0 && requestsFirst {
		c.choose(turn, tasks[i])
		return
	}
	for _, t := range tasks {
		// A time of a former schedule keeps its place while the replica waits for its turn.
		if attemptsFirst && !t.IsRequest() && (c.choose(turn, t) || t.Reason == jobrecord.Scheduled && !t.At.After(c.Now)) {
			return
		}
	}
	if i := slices.IndexFunc(r.Unfinished, isRequested); i >= 0 && requestsFirst && len(r.Tasks) < MaxTasks {
		c.choose(turn, rerunOf(r.Unfinished[i].From, r.Unfinished[i].Rerun))
		return
	}
	if !due.IsZero() && c.choose(turn, c.replica.scheduled(due)) && c.replica.HasSchedule(r) {
		c.plan.DueSince = earlier(due, r.Next).Add(c.replica.Offset)
	}
}

func (c *Change) planStartup(turn Turn) {
	r, p := c.Record, c.replica
	version := p.version(r)
	failedLast := r.LastFailure != nil && r.LastFailure.Version == p.Version
	canceled := version.Canceled > p.knownToken
	waiting, waits := r.TaskFor(time.Time{})
	switch {
	case version.Succeeded:
		c.plan.Finished = true
	case canceled || p.maxFailures > 0 && version.Failures >= p.maxFailures:
		err := fmt.Errorf("start-up task %q, version %q: attempt %d did not succeed", p.Job, p.Version, version.Failures)
		if canceled && r.LastFailure.Outcome != jobrecord.Canceled {
			err = fmt.Errorf("%w: an operator canceled the run", err)
		} else if failedLast {
			err = fmt.Errorf("%w: %s", err, r.LastFailure.Error)
		}
		c.plan.Finished, c.plan.Err = true, err
	case r.Pause.Active(c.Now):
		c.wakeIn(r.Pause.Until.Sub(c.Now))
	case !failedLast || !waits || c.hasTurn(turn, waiting):
		c.plan.Task = &jobrecord.Task{Attempt: version.Failures + 1}
	}
}

func versionIndex(r *jobrecord.Record, version string) int {
	return slices.IndexFunc(r.Versions, func(v jobrecord.Version) bool { return v.Version == version })
}

func (p *Replica) version(r *jobrecord.Record) jobrecord.Version {
	if i := versionIndex(r, p.Version); i >= 0 {
		return r.Versions[i]
	}
	return jobrecord.Version{Version: p.Version}
}

// HasSucceeded reports whether the job is a start-up task whose version has succeeded.
func (p *Replica) HasSucceeded(r *jobrecord.Record) bool { return p.version(r).Succeeded }
