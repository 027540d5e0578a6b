package jobs

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// runRequest is a trigger or a rerun, as its caller finds it in later versions of the job's record. Its runs are the manual ones
// for its time that have started after it. Tokens tell that order, because the clocks of the caller and the replicas may differ.
type runRequest struct {
	at     time.Time         // the ScheduledAt of its runs
	before *jobrecord.Record // the record to which it was added
}

// owns reports whether o is an attempt of the request, or the skip with which a restore has ended it.
func (q runRequest) owns(o Result) bool {
	if o.Outcome == OutcomeSkipped {
		return o.Manual && Range{From: o.ScheduledAt, Through: o.Through}.Spans(q.at) && !q.before.Has(o)
	}
	return o.Manual && o.ScheduledAt.Equal(q.at) && o.Token > q.before.LatestToken()
}

// resultsIn returns the results of the request that r still has, the newest first.
func (q runRequest) resultsIn(r *jobrecord.Record) []Result {
	return slices.DeleteFunc(keptResults(r), func(o Result) bool { return !q.owns(o) })
}

func (q runRequest) isRunningIn(r *jobrecord.Record) bool {
	return r.Current != nil && q.owns(*r.Current)
}

func (q runRequest) hasStartedIn(r *jobrecord.Record) bool {
	return q.isRunningIn(r) || len(q.resultsIn(r)) > 0
}

// isStoredIn reports whether r has the request, or another one for the same run.
func (q runRequest) isStoredIn(r *jobrecord.Record) bool {
	task, _ := r.TaskFor(q.at)
	return task.IsRequest() || q.hasStartedIn(r)
}

// finalResultIn returns the result with which the request has ended, if r shows it.
func (q runRequest) finalResultIn(r *jobrecord.Record) (Result, bool) {
	results := q.resultsIn(r)
	for _, o := range slices.Backward(results) {
		if o.Outcome == OutcomeSucceeded { // anything later belongs to another rerun
			return o, true
		}
	}
	if len(results) == 0 || r.IsActive(q.at) {
		return Result{}, false
	}
	// LastFailure can outlast the result of a later attempt that has succeeded.
	isLastAttempt := slices.ContainsFunc(r.Recent, q.owns) || r.LastRunFailed() || r.IsUnfinished(q.at)
	return results[0], isLastAttempt
}

// hasAllRunsIn reports whether r still has the result of every run of the job that has ended since the request.
func (q runRequest) hasAllRunsIn(r *jobrecord.Record) bool {
	runs := countRuns(q.before.Counts)
	for _, o := range keptResults(r) {
		if o.Token > q.before.LatestToken() || (q.before.Current != nil && o.Token == q.before.Current.Token) {
			runs++
		}
	}
	return runs == countRuns(r.Counts)
}

func countRuns(n Counts) uint64 {
	return n.Succeeded + n.Failed + n.Interrupted + n.Crashed + n.Canceled
}

// keptResults returns a copy of r.Recent, followed by the last success and the last failure if they are older.
func keptResults(r *jobrecord.Record) []Result {
	results := slices.Clone(r.Recent)
	for _, last := range []*Result{r.LastSuccess, r.LastFailure} {
		if last != nil && !slices.ContainsFunc(results, func(o Result) bool { return o.Token == last.Token }) {
			results = append(results, *last)
		}
	}
	return results
}
