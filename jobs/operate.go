package jobs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/internal/jobstate/slotmark"
	"github.com/raftlease/raftlease/lease"
)

// Pause pauses a job on all replicas for d, or until [Resume] if d is 0. The pause survives restarts.
// Pausing a paused job replaces its limit. The error is [lease.ErrNotFound] if no runner has
// registered the job.
//
// The context of a running loop or shard is canceled, but Pause does not wait for that. A run of a cron
// job or a start-up task may finish. Scheduled times during the pause are recorded as skipped.
func Pause(ctx context.Context, store Store, name string, d time.Duration) error {
	return applyOperatorChange(ctx, store, "pause", name, func(r *jobrecord.Record, now time.Time) error {
		var f lease.Faults
		f.NotNegative("duration", d)
		pause := &jobrecord.Pause{Since: now}
		if r.Pause.Active(now) {
			pause.Since = r.Pause.Since
		}
		if d > 0 {
			pause.Until = now.Add(d)
		}
		r.Pause = pause
		return f.Err()
	})
}

// Resume ends the pause of a job, if there is one. A cron job continues with its next scheduled time.
// The error is [lease.ErrNotFound] if no runner has registered the job.
func Resume(ctx context.Context, store Store, name string) error {
	return applyOperatorChange(ctx, store, "resume", name, func(r *jobrecord.Record, now time.Time) error {
		if r.Pause.Active(now) {
			r.Pause.Until = now
		}
		if r.Pause != nil {
			r.Pause.Resumed = true
		}
		return nil
	})
}

// Trigger requests one extra run of a cron job, and returns without waiting for it. The run starts as
// soon as no other is in progress, even during a pause. Requests that arrive before it starts share
// it, and attempts that wait follow it. Its ScheduledAt is the time of the request; to repeat a scheduled
// time, use [Rerun]. The error is [lease.ErrNotFound] if no runner has registered the job, and [lease.ErrInvalid] for
// other kinds of job. A retry after [lease.ErrUnknownOutcome] can cause a second run.
func Trigger(ctx context.Context, store Store, name string) error {
	return applyOperatorChange(ctx, store, "trigger", name, func(r *jobrecord.Record, now time.Time) error {
		var f lease.Faults
		if r.Kind != jobrecord.KindCron {
			f.Add("kind", r.Kind, "a cron job")
		}
		if r.Trigger.IsZero() {
			r.Trigger = now
		}
		return f.Err()
	})
}

// Cancel ends the run in progress of a cron job or a start-up task, on whichever replica it runs. It does not wait for the
// function to return. The outcome is "canceled", and no further attempt follows. If no run is in progress, Cancel drops the
// attempts, the trigger and the reruns that wait. Replicas that wait for a canceled start-up task return an error from Run,
// and a replica that starts later tries the task again, unless it is paused.
//
// The error is [lease.ErrNotFound] if no runner has registered the job, [lease.ErrInvalid] if there is nothing to cancel, and
// [errors.ErrUnsupported] if the run is on a replica whose version of this package cannot cancel it.
func Cancel(ctx context.Context, store Store, name string) error {
	return applyOperatorChange(ctx, store, "cancel", name, func(r *jobrecord.Record, now time.Time) error {
		var f lease.Faults
		switch control := r.CurrentControl(); {
		case r.Kind != jobrecord.KindCron && r.Kind != jobrecord.KindStartup:
			f.Add("kind", r.Kind, "a cron job or a start-up task; pause a loop or shards instead")
		case control != nil:
			control.Canceled = true
			if control.Deadline.IsZero() || now.Before(control.Deadline) {
				control.Deadline = now
			}
		case r.Current != nil:
			return unsupportedError(fmt.Sprintf("replica %s has an earlier version of raftlease, which cannot cancel a run; "+
				"pause the job and stop that replica", r.Current.Replica))
		case r.Kind == jobrecord.KindStartup:
			f.Add("run in progress", "none", "one; pause a start-up task to stop its attempts")
		case r.Trigger.IsZero() && len(r.Requests()) == 0:
			f.Add("run in progress", "none", "one, or a run that waits to start")
		default:
			r.Trigger, r.Waiting, r.Retry, r.Restart = time.Time{}, nil, nil, 0
		}
		return f.Err()
	})
}

// Rerun requests that a past scheduled time of a cron job runs again, with that time as Run.ScheduledAt. If at is zero, it
// chooses the latest time that did not succeed among the job's recent results. It returns the time, and does not wait for
// the run. The run starts as one of [Trigger] does, gets its own attempts, and replaces the attempts that wait for that time.
//
// The error is [lease.ErrNotFound] if no runner has registered the job, [lease.ErrInvalid] if the job has no such time, and
// [errors.ErrUnsupported] if the job's replicas have a version of this package without reruns. A retry after
// [lease.ErrUnknownOutcome] can cause a second run.
func Rerun(ctx context.Context, store Store, name string, at time.Time) (time.Time, error) {
	err := applyOperatorChange(ctx, store, "rerun", name, func(r *jobrecord.Record, now time.Time) error {
		if at.IsZero() {
			at = latestUnsuccessfulTime(r)
		}
		at = at.UTC()
		if err := checkRerun(r, at, now); err != nil {
			return err
		}
		r.DropRequests(func(q jobrecord.Request) bool { return q.ScheduledAt.Equal(at) })
		r.Waiting = append(r.Waiting, jobrecord.Request{Reason: jobrecord.Rerun, ScheduledAt: at, Manual: true, Attempt: 1, At: now})
		return nil
	})
	if err != nil {
		return time.Time{}, err
	}
	return at, nil
}

// latestUnsuccessfulTime returns the latest scheduled time that has not succeeded, as far as the record tells. It returns the
// zero time if there is none.
func latestUnsuccessfulTime(r *jobrecord.Record) (latest time.Time) {
	results, schedule := slices.Clone(r.Recent), recordedSchedule(r)
	if r.LastRunFailed() {
		results = append(results, *r.LastFailure)
	}
	succeeded := func(t time.Time) bool {
		return slices.ContainsFunc(results, func(o Result) bool { return o.Outcome == jobrecord.Succeeded && o.ScheduledAt.Equal(t) })
	}
	for _, o := range results {
		t := o.ScheduledAt
		if o.Outcome == jobrecord.Skipped {
			t = o.Through
			for t.After(o.ScheduledAt) && succeeded(t) { // earlier reruns have made up for the end of the series
				t = slotmark.LatestDue(schedule, o.ScheduledAt.Add(-1), t.Add(-1))
			}
		}
		isScheduled := !o.Manual || schedule(t.Add(-1)).Equal(t)
		if isScheduled && o.Error != reasonOnce && !succeeded(t) && t.After(latest) {
			latest = t
		}
	}
	return latest
}

// checkRerun returns an error unless the time at of the job can run again.
func checkRerun(r *jobrecord.Record, at, now time.Time) error {
	var f lease.Faults
	text, next := at.Format(time.RFC3339Nano), recordedSchedule(r)(at.Add(-1))
	isRecent := slices.ContainsFunc(r.Recent, func(o Result) bool { return o.ScheduledAt.Equal(at) || o.Through.Equal(at) })
	switch {
	case r.Kind != jobrecord.KindCron:
		f.Add("kind", r.Kind, "a cron job")
	case r.DefinedAs != r.Definition():
		return unsupportedError("the job's replicas have an earlier version of raftlease, which cannot rerun a time; upgrade them, or trigger the job")
	case at.IsZero():
		f.Add("time", "missing", "a scheduled time, because all recent ones have succeeded")
	case !isRecent && !next.Equal(at):
		f.Add("time", text, fmt.Sprintf("a time of the schedule %q, such as %s", r.Schedule, next.Format(time.RFC3339Nano)))
	case !isRecent && (at.After(now) || !r.Next.IsZero() && !at.Before(r.Next)):
		f.Add("time", text, "a time that has passed and has an outcome")
	case r.Current != nil && r.Current.ScheduledAt.Equal(at):
		f.Add("time", text, "a time that is not running; cancel that run first")
	case len(r.Waiting) >= jobrecord.MaxReruns:
		f.Add("waiting runs", len(r.Waiting), fmt.Sprintf("fewer than %d; wait for them, or cancel them", jobrecord.MaxReruns))
	}
	return f.Err()
}

// unsupportedError matches errors.ErrUnsupported.
type unsupportedError string

func (e unsupportedError) Error() string      { return string(e) }
func (unsupportedError) Is(target error) bool { return target == errors.ErrUnsupported }

// applyOperatorChange applies an operator's change to the record of an existing job.
func applyOperatorChange(ctx context.Context, store Store, verb, name string, change func(*jobrecord.Record, time.Time) error) error {
	record, err := existingRecord(ctx, store, name)
	if err == nil {
		err = jobstore.AwaitOtherWriters(ctx, func() error {
			_, err := jobstore.Writer{Store: store, Name: name, TTL: recordTTL(record)}.Commit(ctx, func(r *jobrecord.Record) error {
				if r.Kind == "" {
					return notFoundError{}
				}
				return change(r, jobrecord.Now(ctx))
			})
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("%s job %q: %w", verb, name, err)
	}
	return nil
}

// recordTTL returns the TTL that the job's runners use, which is known to be within the store's limits.
func recordTTL(r *jobrecord.Record) time.Duration {
	return time.Duration(r.TTLMillis) * time.Millisecond
}
