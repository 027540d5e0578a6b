package jobrules

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// The status and the commands both take a cron job's failure from this file, so that a command can end whatever the status reports.

// problemTime returns the time of the work whose failure or skip a cron job has not recovered from. It returns the zero time if there
// is none, or if that work runs or waits to run.
func problemTime(r *jobrecord.Record) (at time.Time) {
	failure, isUnresolved := unresolvedFailure(r)
	switch {
	case r.Kind != jobstatus.KindCron:
	case failingState(r) != "":
		at = r.Failing.ScheduledAt
	case isUnresolved:
		at = failure.ScheduledAt
	case r.LastRunFailed() && r.LastFailure.Outcome != jobstatus.OutcomeCanceled:
		at = r.LastFailure.ScheduledAt
	}
	if at.IsZero() || r.IsRunning(at) || (&Change{Record: r}).IsQueued(at) {
		return time.Time{}
	}
	return at
}

// unlistedProblemTime returns the problemTime if it is not among the unfinished times, and otherwise the zero time. Without
// EveryTime, that is the case for a trigger, and for the rerun of a time that had succeeded.
func unlistedProblemTime(r *jobrecord.Record) time.Time {
	if at := problemTime(r); !r.IsUnfinished(at) {
		return at
	}
	return time.Time{}
}

// failingState returns the state in Record.Failing, or "" if there is none or its time was only interrupted, and has gone on.
func failingState(r *jobrecord.Record) string {
	if r.Kind != jobstatus.KindCron || r.Failing == nil {
		return ""
	}
	runs := pastRuns(r)
	i := slices.IndexFunc(runs, func(o jobrecord.Result) bool { return !o.Manual && o.Outcome != jobstatus.OutcomeCanceled })
	if i >= 0 && runs[i].ScheduledAt.Equal(r.Failing.ScheduledAt) && wasContinued(r, runs, i) {
		return ""
	}
	return r.Failing.State
}

// unresolvedFailure returns the newest failed run of a cron job or a start-up task that neither a success nor a dismissal has followed.
func unresolvedFailure(r *jobrecord.Record) (jobrecord.Result, bool) {
	runs := runsSinceRecovery(r)
	for i, o := range runs {
		isDismissed := r.Kind == jobstatus.KindCron && !o.Manual && !r.IsUnfinished(o.ScheduledAt)
		if o.Outcome != jobstatus.OutcomeCanceled && !isDismissed && !wasContinued(r, runs, i) {
			return o, true
		}
	}
	return jobrecord.Result{}, false
}

// runsSinceRecovery returns the pastRuns after the latest one that has succeeded or is abandoned.
func runsSinceRecovery(r *jobrecord.Record) []jobrecord.Result {
	if !r.LastRunFailed() {
		return nil
	}
	runs := pastRuns(r)
	isRecovery := func(o jobrecord.Result) bool {
		return o.Outcome == jobstatus.OutcomeSucceeded || o.Token <= r.Abandoned
	}
	if i := slices.IndexFunc(runs, isRecovery); i >= 0 {
		return runs[:i]
	}
	return runs
}

// pastRuns returns the runs of the job's present kind that the record still has, the newest first.
func pastRuns(r *jobrecord.Record) []jobrecord.Result {
	runs := r.Recent
	if f := r.LastFailure; f != nil && !slices.ContainsFunc(runs, isSameRun(*f)) {
		runs = append(slices.Clip(runs), *f)
	}
	return filter(runs, func(o jobrecord.Result) bool {
		return o.Outcome != jobstatus.OutcomeSkipped && jobrecord.KindOf(o) == r.Kind
	})
}

func isSameRun(a jobrecord.Result) func(jobrecord.Result) bool {
	return func(b jobrecord.Result) bool {
		return a.Token == b.Token && a.Shard == b.Shard && a.Ended.Equal(b.Ended)
	}
}

// wasContinued reports whether runs[i] was interrupted, and its work has started again or will. That is no problem, because
// every rollout causes it.
func wasContinued(r *jobrecord.Record, runs []jobrecord.Result, i int) bool {
	at := runs[i].ScheduledAt
	hasRunAgain := slices.ContainsFunc(runs[:i], func(o jobrecord.Result) bool { return o.ScheduledAt.Equal(at) })
	return runs[i].Outcome == jobstatus.OutcomeInterrupted && (hasRunAgain || r.IsActive(at))
}
