package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/jobrecord"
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
// it. The error is [lease.ErrNotFound] if no runner has registered the job, and [lease.ErrInvalid] for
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

// Forget deletes the stored state of a job that was removed from the service: its record, checkpoints and scheduled
// times. A runner that still has the job registers it again, as a new job, so a forgotten start-up task runs again
// at the next start. The error is [lease.ErrHeld] while the job runs, and [lease.ErrNotFound] if there is no such
// job.
func Forget(ctx context.Context, store Store, name string) error {
	if err := forget(ctx, store, name); err != nil {
		return fmt.Errorf("forget job %q: %w", name, err)
	}
	return nil
}

func forget(ctx context.Context, store Store, name string) error {
	record, err := existingRecord(ctx, store, name)
	if errors.Is(err, jobrecord.ErrUnreadable) {
		record, err = new(jobrecord.Record), nil
	}
	if err != nil {
		return err
	}
	var leases []lease.Record
	if record.Kind == jobrecord.KindShards {
		leases, err = store.List(ctx, jobrecord.ShardPrefix(name))
		if err != nil {
			return err
		}
	}
	for _, shard := range leases {
		if shard.Held() {
			return &lease.HeldError{Name: shard.Name, Owner: shard.Owner, Token: shard.Token, Remaining: shard.Remaining}
		}
	}
	// Delete the job's record last, so that a call that fails midway can be repeated.
	leases = append(leases, lease.Record{Name: name + jobrecord.Suffix})
	deleteData := func(ctx context.Context, g lease.Grant) error { return store.Put(ctx, g, nil) }
	return withLease(ctx, store, name, recordTTL(record), func(ctx context.Context, g lease.Grant) error {
		if err := deleteData(ctx, g); err != nil {
			return err
		}
		for _, l := range leases {
			if err := withLease(ctx, store, l.Name, recordTTL(record), deleteData); err != nil {
				return err
			}
		}
		return nil
	})
}

// applyOperatorChange applies an operator's change to the record of an existing job.
func applyOperatorChange(ctx context.Context, store Store, verb, name string, change func(*jobrecord.Record, time.Time) error) error {
	record, err := existingRecord(ctx, store, name)
	if err == nil {
		err = updateRecord(ctx, store, name, recordTTL(record), func(r *jobrecord.Record) error {
			if r.Kind == "" {
				return notFoundError{}
			}
			return change(r, jobrecord.Now(ctx))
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
