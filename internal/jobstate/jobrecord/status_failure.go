package jobrecord

import (
	"slices"

	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// The command and the pages both take what they say about a job's failures from this file.

// LastError returns the run whose error an operator is shown, or nil. That is Status.LastFailure, unless it is an
// interruption that a success has followed and that has left no work undone. Every deployment can cause one.
func LastError(job Status) *Result {
	run, success := job.LastFailure, job.LastSuccess
	if run == nil || run.Outcome != jobstatus.OutcomeInterrupted || success == nil || success.Token <= run.Token {
		return run
	}
	if slices.Contains(job.Problems, jobstatus.StateFailed) || isUnfinishedRun(job, *run) {
		return run
	}
	return nil
}

// FailedReplica returns the replica of the run that has caused the job's problem, whose log has that run's output. It returns ""
// if no run has caused one, or if the record no longer has that run.
func FailedReplica(job Status) string {
	runs := job.Recent
	if job.LastFailure != nil {
		runs = append(slices.Clip(runs), *job.LastFailure)
	}
	for _, run := range runs {
		if hasCausedProblem(job, run) {
			return run.Replica
		}
	}
	return ""
}

func hasCausedProblem(job Status, run Result) bool {
	has := func(problem string) bool { return slices.Contains(job.Problems, problem) }
	isInterrupted := run.Outcome == jobstatus.OutcomeInterrupted
	switch {
	case run.Outcome != jobstatus.OutcomeFailed && run.Outcome != jobstatus.OutcomeCrashed && !isInterrupted:
		return false
	case !job.ProblemAt.IsZero():
		return run.ScheduledAt.Equal(job.ProblemAt)
	case has(jobstatus.StateFailed), has(jobstatus.StateRetrying), has(jobstatus.StateCrashed):
		return !isInterrupted
	}
	return has(jobstatus.ProblemUnfinished) && isUnfinishedRun(job, run)
}

func isUnfinishedRun(job Status, run Result) bool {
	return slices.ContainsFunc(job.Unfinished, func(g Range) bool { return g.Spans(run.ScheduledAt) })
}

// BlocksStartup reports whether the job is a start-up task that has failed or was canceled. The replicas that need it start no
// other job until it succeeds.
func BlocksStartup(job Status) bool {
	hasFailed := slices.Contains(job.Problems, jobstatus.StateFailed) || slices.Contains(job.Problems, jobstatus.StateRetrying)
	return job.Kind == jobstatus.KindStartup && (hasFailed || job.State == jobstatus.StateCanceled)
}
