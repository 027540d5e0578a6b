package jobrules

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// State is where a scheduled time or a trigger stands.
type State string

// The states of the table in the package comment. If several apply, a time has the first.
const (
	Running    State = "running"
	Waiting    State = "waiting"    // a run of it will start, unless another event comes first
	Unfinished State = "unfinished" // it has an outcome but no success, and is not dismissed
	Succeeded  State = "succeeded"
	Dismissed  State = "dismissed" // it has not succeeded, and is neither owed nor unfinished
	Forgotten  State = "forgotten" // the history has lost its outcome, or it precedes the job
	None       State = "none"      // it is not due yet, or is no time of the job
)

// StateOf returns the state of the work with the given time.
func (c *Change) StateOf(at time.Time) State {
	r := c.Record
	isPastTime := !at.After(c.Now) && jobrecord.IsTimeOf(c.replica.RecordedSchedule(r), at)
	switch {
	case r.IsRunning(at):
		return Running
	case c.IsQueued(at):
		return Waiting
	case r.IsUnfinished(at), hasOwnCheckpoint(r, at): // the checkpoint outlasts a range that is dropped
		return Unfinished
	case hasSucceeded(r, at):
		return Succeeded
	case isInHistory(r, at), !at.IsZero() && at.Equal(problemTime(r)):
		return Dismissed
	case isPastTime && c.isOpen(at):
		return Waiting
	case isPastTime:
		return Forgotten
	}
	return None
}

// IsQueued reports whether the record has a task or an operator's request for the given time.
func (c *Change) IsQueued(at time.Time) bool {
	r := c.Record
	requested := filter(r.Unfinished, jobrecord.Range.IsRequested)
	return slices.ContainsFunc(r.Tasks, isFor(at)) || c.isAmong(slices.Concat(requested, r.Backfill, r.Deferred), at)
}

func (c *Change) isAmong(ranges []jobrecord.Range, at time.Time) bool {
	return slices.ContainsFunc(ranges, func(g jobrecord.Range) bool { return c.Record.Contains(g, at) })
}

// isOpen reports whether a time of the record's schedule has yet to be closed.
func (c *Change) isOpen(at time.Time) bool {
	return !c.Record.Next.IsZero() && !at.Before(c.Record.Next)
}

// hasOutcome reports whether the work with the given time is past its first run or skip.
func (c *Change) hasOutcome(at time.Time) bool {
	switch c.StateOf(at) {
	case None:
		return false
	case Waiting:
		t, _ := c.Record.TaskFor(at)
		awaitsFirstRun := isScheduled(t) || t.Reason == jobrecord.Triggered || c.isAmong(c.Record.Deferred, at)
		return c.IsQueued(at) && !awaitsFirstRun
	}
	return true
}

func hasSucceeded(r *jobrecord.Record, at time.Time) bool {
	return slices.ContainsFunc(r.Recent, func(o jobrecord.Result) bool {
		return o.Outcome == jobstatus.OutcomeSucceeded && o.ScheduledAt.Equal(at)
	})
}

func isInHistory(r *jobrecord.Record, at time.Time) bool {
	return slices.ContainsFunc(r.Recent, func(o jobrecord.Result) bool { return isBoundOf(o, at) })
}

func isBoundOf(o jobrecord.Result, at time.Time) bool {
	return o.ScheduledAt.Equal(at) || o.Through.Equal(at)
}
