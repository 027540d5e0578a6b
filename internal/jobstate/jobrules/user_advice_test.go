package jobrules

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
	"github.com/raftlease/raftlease/lease"
)

// The command, the pages and the alerts take their advice from the status alone:
//
//	the status has          the advice
//	ProblemAt               rerun or dismiss that time
//	the problem unfinished  rerun --unfinished, or dismiss --unfinished
//	the problem retrying    wait, or cancel
//
// This file checks that the rules accept this advice in every state, and that it ends each problem.

// statusOf returns the status of a record of the world's job.
func (w *world) statusOf(r *jobrecord.Record) jobrecord.Status {
	d := &reader{now: w.now, counts: map[jobrecord.Range]int{}}
	if w.isRunning() {
		d.leases = []lease.Record{{Name: "job", Token: w.token}}
	}
	return d.deriveStatus("job", r.Clone())
}

// needsOperator reports whether a job has a problem other than those that a replica ends by starting.
func needsOperator(s jobrecord.Status) bool {
	return slices.ContainsFunc(s.Problems, func(p string) bool { return p != jobstatus.StateOverdue && p != jobstatus.StateCrashed })
}

// checkAdvice follows the advice to give up on a copy of the record, until no problem is left.
func (w *world) checkAdvice() {
	if !w.isCron() || w.record.IsHealthy() {
		return
	}
	r := w.record.Clone()
	try := func() *Change { return operator.Begin(r.Clone(), w.now) }
	for range 2 * jobrecord.MaxRecent {
		s, c := w.statusOf(r), operator.Begin(r, w.now)
		switch {
		case !needsOperator(s):
			return
		case !s.ProblemAt.IsZero():
			_, err := try().Rerun(s.ProblemAt)
			w.expect(err == nil, "the advised rerun is refused")
			_, err = try().Dismiss(time.Time{})
			w.expect(err == nil || r.Current != nil, "a dismissal without a time is refused")
			_, err = c.Dismiss(s.ProblemAt)
			w.expect(err == nil, "the advised dismissal is refused")
			w.expect(!w.statusOf(r).ProblemAt.Equal(s.ProblemAt), "a problem outlasts its dismissal")
		case r.Current != nil: // its outcome comes first
			return
		case slices.Contains(s.Problems, jobstatus.ProblemUnfinished):
			n, err := try().RerunUnfinished(time.Time{}, time.Time{})
			w.expect(err == nil && n > 0, "the advised rerun of the unfinished times does nothing")
			n, err = c.DismissUnfinished(time.Time{}, time.Time{})
			w.expect(err == nil && n > 0, "the advised dismissal of the unfinished times does nothing")
		default:
			w.expect(c.Cancel() == nil, "a problem has no command that ends it")
		}
	}
	w.expect(false, "the advice never ends the problems")
}

// checkRepairs checks the two short ways out of a problem in an idle job: one dismissal of everything, and a rerun that succeeds.
func (w *world) checkRepairs() {
	at := w.statusOf(w.record).ProblemAt
	if at.IsZero() || len(w.record.Tasks) > 0 {
		return
	}
	c := operator.Begin(w.record.Clone(), w.now)
	n, err := c.DismissUnfinished(time.Time{}, time.Time{})
	w.expect(err == nil && n > 0 && !needsOperator(w.statusOf(c.Record)), "a problem outlasts the dismissal of everything")

	trial := w.clone()
	trial.command(func(c *Change) error {
		_, err := c.Rerun(at)
		return err
	})
	if trial.compete(0); trial.isRunning() {
		trial.end(jobstatus.OutcomeSucceeded)
	}
	w.expect(hasSucceeded(trial.record, at), "the advised rerun does not run")
	w.expect(!trial.statusOf(trial.record).ProblemAt.Equal(at), "a problem outlasts its rerun")
}

// rerunProblem reruns the time that the status names.
func (w *world) rerunProblem() bool {
	at := w.statusOf(w.record).ProblemAt
	return !at.IsZero() && w.command(func(c *Change) error {
		k := w.work(at, "")
		k.requested, k.attempt, k.mayHaveRun = true, 0, false
		k.succeeded = false // a time that is named runs again, as after a restore has skipped its backfill
		_, err := c.Rerun(at)
		return err
	})
}

// dismiss dismisses without a time. That means a failed request that is not listed, or else the latest unfinished time.
func (w *world) dismiss() bool {
	unlisted := unlistedProblemTime(w.record)
	return w.command(func(c *Change) error {
		at, err := c.Dismiss(time.Time{})
		if unlisted.IsZero() {
			w.seeDismissal(w.seeChoice(at, err))
			return err
		}
		k := w.work(at, "")
		w.expect(err == nil && at.Equal(unlisted) && !k.requested && k.attempt == 0, "a dismissal does not choose the failed request")
		w.seeDismissal(k)
		return err
	}) || w.violation != ""
}
