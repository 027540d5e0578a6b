package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/raftlease/raftlease/internal/jobrecord"
	"github.com/raftlease/raftlease/lease"
)

const (
	callTimeout     = 10 * time.Second // the timeout of one read or update of a record
	firstRetryDelay = 50 * time.Millisecond

	// maxIdleTime is the longest time that a job sleeps. It limits how late the job wakes up after the clock was
	// changed or the machine was suspended.
	maxIdleTime = time.Minute
)

// job is one registered job on one replica.
type job struct {
	store    Store
	config   Config
	options  Options
	name     string
	kind     string
	userFunc func(context.Context, *Run) error

	schedule   schedule // only for a cron job
	version    string   // only for a start-up task
	shardCount int

	runnerCtx      context.Context // ends when the runner stops
	stopRunner     context.CancelCauseFunc
	recordChanged  chan struct{} // signaled when the record may have changed
	writeSemaphore chan struct{} // a semaphore, so that shards do not compete for the companion lease
}

// run registers the job and runs it until ctx ends or, for a start-up task, until it has succeeded.
func (j *job) run(ctx context.Context) {
	registered := jobrecord.Now(ctx)
	err := j.retry(ctx, func(ctx context.Context) error {
		record, err := readRecord(ctx, j.store, j.name)
		if err != nil || j.matchesRecord(record) {
			return err
		}
		return j.register(ctx)
	})
	if err != nil {
		return
	}
	switch j.kind {
	case jobrecord.KindCron:
		j.runPlanned(ctx, (&cronPlanner{job: j, registeredAt: registered}).plan)
	case jobrecord.KindStartup:
		j.runPlanned(ctx, (&startupPlanner{job: j}).plan)
	default:
		j.runUnlessPaused(ctx)
	}
}

// matchesRecord reports whether the record has this replica's definition of the job.
func (j *job) matchesRecord(r *jobrecord.Record) bool {
	return r.Kind == j.kind && j.hasSchedule(r) && r.Shards == j.shardCount && recordTTL(r) == j.config.TTL
}

func (j *job) hasSchedule(r *jobrecord.Record) bool {
	return r.Schedule == j.schedule.expression && r.Zone == j.schedule.zone
}

// register writes this replica's definition of the job into the record.
func (j *job) register(ctx context.Context) error {
	return j.update(ctx, func(r *jobrecord.Record) error {
		if r.Kind != j.kind {
			r.Retry, r.Trigger, r.Versions, r.Checkpoint = nil, time.Time{}, nil, nil
		}
		r.Kind, r.Shards, r.TTLMillis = j.kind, j.shardCount, j.config.TTL.Milliseconds()
		if !j.hasSchedule(r) {
			p := plan{record: r, now: jobrecord.Now(ctx)}
			p.replaceSchedule(j.schedule, p.now)
			j.logResults(ctx, p.skipped...)
		}
		return nil
	})
}

// loadRecord reads the job's record, and retries until ctx ends. If Forget has deleted the record, loadRecord registers
// the job again.
func (j *job) loadRecord(ctx context.Context) (record *jobrecord.Record, err error) {
	err = j.retry(ctx, func(ctx context.Context) error {
		for {
			record, err = readRecord(ctx, j.store, j.name)
			if err != nil || record.Kind != "" {
				return err
			}
			if err := j.register(ctx); err != nil {
				return err
			}
		}
	})
	return record, err
}

// update makes one attempt to change the job's record. See updateRecord.
func (j *job) update(ctx context.Context, change func(*jobrecord.Record) error) error {
	select {
	case j.writeSemaphore <- struct{}{}:
		defer func() { <-j.writeSemaphore }()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", lease.ErrUnavailable, context.Cause(ctx))
	}
	return updateRecord(ctx, j.store, j.name, j.config.TTL, change)
}

// checkHolder returns the job's lease if g is its live grant, and otherwise an error that matches lease.ErrLost.
// Calling it inside an update of the record fences that update, because any later holder can read the record only after
// the update.
func (j *job) checkHolder(ctx context.Context, g lease.Grant) (lease.Record, error) {
	jobLease, err := getLease(ctx, j.store, g.Name)
	if err == nil && jobLease.Token != g.Token {
		err = &lease.LostError{Name: g.Name, Owner: g.Owner, Token: g.Token, Reason: lease.ReasonGone, NewOwner: jobLease.Owner, NewToken: jobLease.Token}
	}
	return jobLease, err
}

// retry calls f until it succeeds or ctx ends, and logs the first error. An error that no retry can
// fix stops the runner.
func (j *job) retry(ctx context.Context, f func(context.Context) error) error {
	logged := false
	for pause := firstRetryDelay; ; pause = min(2*pause, j.config.pollInterval()) {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		err := f(call)
		cancel()
		if err == nil || ctx.Err() != nil || j.stopIfPermanent(err) {
			return err
		}
		if !logged {
			logged = true
			j.config.Logger.Warn("cannot read or write the job's record, retrying", "job", j.name, "error", err)
		}
		if !sleep(ctx, pause, nil) {
			return err
		}
	}
}

// stopIfPermanent stops the runner if the store is closed or rejects the job's settings.
func (j *job) stopIfPermanent(err error) bool {
	permanent := errors.Is(err, lease.ErrClosed) || errors.Is(err, lease.ErrInvalid)
	if permanent {
		j.stopRunner(fmt.Errorf("job %q: %w", j.name, err))
	}
	return permanent
}

func (j *job) leaseJob() lease.Job {
	settings := j.config.leaseJob(j.name)
	settings.Events = j.options.Events
	return settings
}

// notify signals to the job that its record may have changed.
func (j *job) notify() {
	select {
	case j.recordChanged <- struct{}{}:
	default:
	}
}

// idle waits for d, or for maxIdleTime if that is shorter. It returns false if the record changed or ctx ended first.
func (j *job) idle(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(min(d, maxIdleTime))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-j.recordChanged:
	case <-ctx.Done():
	}
	return false
}

// logResults writes a line for each result that is not a success.
func (j *job) logResults(ctx context.Context, results ...Result) {
	for _, r := range results {
		level := slog.LevelWarn
		switch {
		case r.Outcome == jobrecord.Succeeded:
			continue
		case r.Outcome == jobrecord.Failed || r.Outcome == jobrecord.Crashed:
			level = slog.LevelError
		case j.kind == jobrecord.KindLoop:
			level = slog.LevelInfo // the normal end of a loop
		}
		attrs := []any{"job", j.name}
		if !r.ScheduledAt.IsZero() {
			attrs = append(attrs, "scheduled", r.ScheduledAt)
		}
		if r.Shard != "" {
			attrs = append(attrs, "shard", r.Shard)
		}
		if r.Outcome == jobrecord.Skipped {
			attrs = append(attrs, "through", r.Through, "times", r.Times)
		} else {
			attrs = append(attrs, "attempt", r.Attempt, "replica", r.Replica, "token", r.Token)
		}
		j.config.Logger.Log(ctx, level, "run "+r.Outcome, append(attrs, "error", r.Error)...)
	}
}
