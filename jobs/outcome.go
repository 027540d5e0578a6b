package jobs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/slotmark"
	"github.com/raftlease/raftlease/lease"
)

// shutdownGrace is how long a stopping runner keeps trying to record an outcome. It is also the timeout for releasing a
// companion lease. It is long enough for an election. If the cluster has no quorum, a shutdown is delayed by this much.
const shutdownGrace = 3 * time.Second

// outcome is a result with what only the replica that produced it knows.
type outcome struct {
	Result
	err        error // the value of Result.Error
	byShutdown bool  // an orderly shutdown interrupted the run
}

// end completes an outcome.
func (j *job) end(ctx context.Context, result Result, verdict string, err error) outcome {
	result.Outcome, result.Ended = verdict, jobrecord.Now(ctx)
	if err != nil {
		result.Error = errorText(err)
	}
	runCtx := j.runner.runCtx
	return outcome{result, err, verdict == jobrecord.Interrupted && runCtx.Err() != nil && errors.Is(err, context.Cause(runCtx))}
}

// startRun runs the planner under the grant g, and stores the changed record with the planned run as its current one. If an
// earlier holder left a run without an outcome, startRun first records it as crashed. It returns the record and the job's
// lease, or nil if no run has started.
func (j *job) startRun(ctx context.Context, g lease.Grant, planner func(*plan)) (started *jobrecord.Record, jobLease lease.Record) {
	var proposed *Result // the last run written to the record; it may have been stored even if the update failed
	var lost error
	err := j.retry(ctx, func() error {
		err := j.update(ctx, urgent, func(r *jobrecord.Record) (err error) {
			started = nil
			jobLease, err = j.checkHolder(ctx, g)
			if errors.Is(err, lease.ErrLost) {
				lost = err
			}
			if err != nil || r.Kind == "" {
				return err
			}
			if r.Current == nil || r.Current.Token != g.Token { // otherwise an earlier attempt at this update was stored
				j.planRun(ctx, r, g, jobLease, planner)
			}
			if r.Current != nil {
				started, proposed = r, r.Current
			}
			return nil
		})
		if lost != nil || j.active.Err() != nil && proposed == nil {
			started = nil
			return nil
		}
		return err
	})
	if err == nil && lost == nil {
		return started, jobLease
	}
	if proposed != nil { // record it as interrupted, because a stored run without an outcome would count as a crash
		o := j.end(ctx, *proposed, jobrecord.Interrupted, cmp.Or(lost, context.Cause(ctx), err))
		j.updateWithRetries(func(r *jobrecord.Record) {
			if r.Current != nil && r.Current.Token == g.Token {
				j.logOutcome(ctx, o)
				j.recordOutcome(r, o)
			}
		})
	}
	return nil, jobLease
}

// planRun changes r as the planner decides. It starts no run once the shutdown has begun.
func (j *job) planRun(ctx context.Context, r *jobrecord.Record, g lease.Grant, jobLease lease.Record, planner func(*plan)) {
	if r.Current != nil {
		j.recordCrash(ctx, r)
	}
	if j.active.Err() != nil {
		return
	}
	p := &plan{record: r, now: jobrecord.Now(ctx)}
	p.mark, _ = slotmark.ParseMark(jobLease.Data)
	planner(p)
	if p.run != nil && r.Kind != j.kind { // the outcome and its retry must not go into the record of another kind of job
		j.define(p, p.now.Add(-j.offset))
	}
	j.addSkipped(ctx, p)
	if p.run == nil {
		return
	}
	p.run.Replica, p.run.Token, p.run.Started = j.config.Replica, g.Token, p.now
	r.Start(p.run)
	r.Control = &jobrecord.Control{Token: g.Token}
	if j.options.Timeout > 0 {
		r.Control.Deadline = p.now.Add(j.options.Timeout)
	}
	if j.config.URL != "" {
		r.URLs = map[string]string{jobrecord.ReplicaKey(g.Owner): j.config.URL}
	}
}

// finishRun logs the outcome of the current run and records it, unless another replica has already recorded the run as
// crashed.
func (j *job) finishRun(ctx context.Context, o outcome) {
	j.logOutcome(ctx, o)
	j.updateWithRetries(func(r *jobrecord.Record) {
		if r.Current != nil && r.Current.Token == o.Token {
			j.recordOutcome(r, o)
		}
	})
}

// updateWithRetries applies an idempotent change to the record. It keeps retrying even after the job's lease is lost, and gives
// up shutdownGrace after a shutdown has canceled the runs.
func (j *job) updateWithRetries(change func(*jobrecord.Record)) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(j.runner.runCtx))
	defer cancel()
	limit := j.runner.runCtx
	if j.kind == jobrecord.KindLoop || j.kind == jobrecord.KindShards {
		limit = j.runner.active
	}
	stop := context.AfterFunc(limit, func() {
		wait.Sleep(ctx, shutdownGrace)
		cancel()
	})
	defer stop()
	err := j.retry(ctx, func() error {
		return j.update(ctx, time.Now(), func(r *jobrecord.Record) error {
			change(r)
			return nil
		})
	})
	if err != nil {
		j.config.Logger.Warn("cannot record the outcome of a run", "job", j.name, "error", err)
	}
}

// recordCrash ends the current run of r, whose grant has ended.
func (j *job) recordCrash(ctx context.Context, r *jobrecord.Record) {
	crash := r.Crash()
	o := j.end(ctx, crash, jobrecord.Crashed, errors.New(crash.Error))
	j.logOutcome(ctx, o)
	j.recordOutcome(r, o)
}

// recordOutcome replaces the current run by its outcome, and decides whether another attempt follows. Call it inside an
// update.
func (j *job) recordOutcome(r *jobrecord.Record, o outcome) {
	control := r.CurrentControl()
	canceled := control != nil && control.Canceled
	restarts := o.byShutdown && j.options.Restartable && (!o.ScheduledAt.IsZero() || o.Version != "")
	r.Current, r.Control, r.URLs = nil, nil, nil
	r.Add(o.Result)
	j.unconfirmed = append(j.unconfirmed, o)

	succeeded := o.Outcome == jobrecord.Succeeded
	again := !o.ScheduledAt.IsZero() && o.Attempt < j.options.Attempts
	if i := slices.IndexFunc(r.Versions, func(v jobrecord.Version) bool { return v.Version == o.Version }); i >= 0 {
		again = j.options.Attempts == 0 || o.Attempt%j.options.Attempts != 0
		r.Versions[i].Succeeded = succeeded
		if succeeded {
			r.Checkpoint = nil
		} else if !restarts {
			r.Versions[i].Failures = o.Attempt
		}
	}
	if succeeded || canceled {
		return
	}
	if restarts {
		r.Restart = o.Token
	}
	if again { // after a restartable run, this is for the replicas of a release that knows no restarts
		r.Retry = &jobrecord.Retry{At: o.Ended.Add(j.options.backoff(o.Attempt))}
	}
}

// addSkipped logs the times that the plan has skipped, and notes them for the hooks. Call it inside an update.
func (j *job) addSkipped(ctx context.Context, p *plan) {
	for _, result := range p.skipped {
		o := outcome{Result: result, err: errors.New(result.Error)}
		j.logOutcome(ctx, o)
		j.unconfirmed = append(j.unconfirmed, o)
	}
}

// logOutcome writes a line for an outcome that is not a success.
func (j *job) logOutcome(ctx context.Context, o outcome) {
	level, hint := slog.LevelWarn, ""
	switch {
	case o.Outcome == jobrecord.Succeeded:
		return
	case o.Outcome == jobrecord.Failed || o.Outcome == jobrecord.Crashed:
		level = slog.LevelError
	case j.kind == jobrecord.KindLoop || o.byShutdown && j.options.Restartable:
		level = slog.LevelInfo // the work continues on another replica
	case o.byShutdown && j.config.ShutdownTimeout == 0:
		hint = "set Config.ShutdownTimeout (--shutdown-timeout) to let a run finish, and Options.Restartable (--restartable) to continue it on another replica"
	case o.byShutdown:
		hint = "set Options.Restartable (--restartable) to continue a run on another replica, or raise Config.ShutdownTimeout (--shutdown-timeout)"
	}
	attrs := []any{"job", j.name}
	if !o.ScheduledAt.IsZero() {
		attrs = append(attrs, "scheduled", o.ScheduledAt)
	}
	if o.Shard != "" {
		attrs = append(attrs, "shard", o.Shard)
	}
	if o.Outcome == jobrecord.Skipped {
		attrs = append(attrs, "through", o.Through, "times", o.Times)
	} else {
		attrs = append(attrs, "attempt", o.Attempt, "replica", o.Replica, "token", o.Token)
	}
	attrs = append(attrs, "error", o.err)
	if hint != "" {
		attrs = append(attrs, "hint", hint)
	}
	j.config.Logger.Log(ctx, level, "run "+o.Outcome, attrs...)
}
