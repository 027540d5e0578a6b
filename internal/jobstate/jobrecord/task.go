package jobrecord

import (
	"slices"
	"time"
)

// The reasons for a Task.
const (
	Scheduled = "scheduled" // a time of a schedule has had no attempt yet
	Triggered = "trigger"   // an operator asked for an extra run
	Rerun     = "rerun"     // an operator asked for the time again
	Retried   = "retry"     // an attempt did not succeed
	Restart   = "restart"   // an orderly shutdown interrupted an attempt, or its function was never called
)

// Task is a run that waits to start. ScheduledAt identifies its work, and is zero for a start-up task.
type Task struct {
	Reason      string    `json:"reason"`
	ScheduledAt time.Time `json:"scheduledAt,omitzero"`
	Manual      bool      `json:"manual,omitempty"`
	Attempt     int       `json:"attempt"`
	At          time.Time `json:"at"` // when it is due

	// RetryAt is, for a restart, when the next attempt would be due instead. It is zero if no attempt is left.
	RetryAt time.Time `json:"-"`

	// Unmarked is set for the restart of a time that a caller of lease.Once may run first, and that must not run twice.
	Unmarked bool `json:"-"`
}

// IsRequest reports whether t is the first run after an operator's request.
func (t Task) IsRequest() bool { return t.Reason == Triggered || t.Reason == Rerun }

// TaskFor returns the task that waits for the given time.
func (r *Record) TaskFor(at time.Time) (Task, bool) {
	if i := slices.IndexFunc(r.Tasks, func(t Task) bool { return t.ScheduledAt.Equal(at) }); i >= 0 {
		return r.Tasks[i], true
	}
	return Task{}, false
}

// IsRunning reports whether the current run is for the given time.
func (r *Record) IsRunning(at time.Time) bool {
	return r.Current != nil && r.Current.ScheduledAt.Equal(at)
}

// IsActive reports whether the given time is running, or has a task.
func (r *Record) IsActive(at time.Time) bool {
	_, waits := r.TaskFor(at)
	return waits || r.IsRunning(at)
}

// IsBackfilled reports whether the run or the task for the given time belongs to a backfill.
func (r *Record) IsBackfilled(at time.Time) bool {
	return slices.Contains(r.Backfilled, at.UnixMilli())
}

// Parked is a checkpoint that waits while other work runs. It belongs to a scheduled time, a trigger or a version. If it names
// none, it is the one that the runs of a cron job without EveryTime share.
type Parked struct {
	ScheduledAt time.Time `json:"scheduledAt,omitzero"`
	Version     string    `json:"version,omitempty"`
	Data        []byte    `json:"data,omitempty"`
	Lasting     bool      `json:"lasting,omitempty"` // it is kept even if no task waits for it
}

// Size returns the bytes that p counts towards the limit on a job's checkpoints.
func (p Parked) Size() int { return len(p.Data) + len(p.Version) + 64 }

// LatestToken returns the token of the latest run of a cron job, or 0.
func (r *Record) LatestToken() (token uint64) {
	for _, o := range []*Result{r.Current, r.LastSuccess, r.LastFailure} {
		if o != nil {
			token = max(token, o.Token)
		}
	}
	return token
}
