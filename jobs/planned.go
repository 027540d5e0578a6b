package jobs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/jobrecord"
	"github.com/raftlease/raftlease/internal/slotmark"
	"github.com/raftlease/raftlease/lease"
)

// plan describes the next action of a cron job or a start-up task. A planner function fills in the plan, based on a job
// record that has no current run. The planner also modifies that record, but only in memory.
type plan struct {
	record *jobrecord.Record
	now    time.Time
	mark   slotmark.Mark // the slots marked in the data of the job's lease; zero until the lease is held

	run           *Result       // the run to start
	skipped       []Result      // the outcomes that were added to the record
	recordChanged bool          // the record must be stored, even without a run
	wait          time.Duration // time until the planner has something to do, if the record stays the same
	jobFinished   bool          // the job has finished on this replica
	err           error         // set if it finished without a success
}

func (p *plan) hasWork() bool { return p.run != nil || p.recordChanged }

func (p *plan) wakeAt(t time.Time) {
	if t.After(p.now) {
		p.wait = min(p.wait, t.Sub(p.now))
	}
}

// runPlanned runs a cron job or a start-up task. Every replica runs the planner on its own copy of the record, and
// competes for the lease only if there is something to do. The replica that gets the lease runs the planner again.
func (j *job) runPlanned(ctx context.Context, planner func(*plan)) {
	failing := false
	for ctx.Err() == nil {
		record, err := j.loadRecord(ctx)
		if err != nil {
			return
		}
		if record.Current == nil {
			p := j.previewPlan(ctx, record, planner)
			if p.err != nil {
				j.stopRunner(p.err)
			}
			if p.jobFinished {
				return
			}
			if !p.hasWork() {
				j.awaitWork(ctx, record, planner, p)
				continue
			}
		} else if j.startupSucceeded(record) { // the current run belongs to another version of the task
			return
		}
		err = j.tryExecutePlan(ctx, record, planner)
		unavailable := err != nil && !errors.Is(err, lease.ErrHeld) && !errors.Is(err, lease.ErrLost)
		if ctx.Err() != nil || j.stopIfPermanent(err) {
			return
		}
		if unavailable && !failing {
			j.config.Logger.Warn("cannot acquire the lease, retrying", "job", j.name, "error", err)
		}
		failing = unavailable
		if err != nil {
			j.idle(ctx, j.config.pollInterval())
		}
	}
}

func (j *job) previewPlan(ctx context.Context, record *jobrecord.Record, planner func(*plan)) plan {
	p := plan{record: record, now: jobrecord.Now(ctx), wait: maxIdleTime}
	planner(&p)
	return p
}

// awaitWork returns when there is something to do or the record has changed. It does not call the store.
func (j *job) awaitWork(ctx context.Context, record *jobrecord.Record, planner func(*plan), p plan) {
	for !p.hasWork() && j.idle(ctx, p.wait) {
		p = j.previewPlan(ctx, record, planner)
	}
}

// tryExecutePlan acquires the job's lease and calls executePlan. If the lease is held, it returns lease.ErrHeld instead
// of waiting.
func (j *job) tryExecutePlan(ctx context.Context, record *jobrecord.Record, planner func(*plan)) error {
	if record.Current != nil { // the lease is probably held, and on a SQL store a read is cheaper than a refused acquire
		call, cancel := context.WithTimeout(ctx, callTimeout)
		jobLease, err := getLease(call, j.store, j.name)
		cancel()
		if err == nil && jobLease.Held() {
			return lease.ErrHeld
		}
	}
	settings := j.leaseJob()
	settings.NoWait = true
	return lease.Run(ctx, j.store, settings, func(ctx context.Context, g lease.Grant) error {
		j.executePlan(ctx, g, planner)
		return nil
	})
}

// executePlan runs the planner, stores the changed record, and starts the planned run, if there is one. A single write
// records the run and closes its scheduled time, and only then is the job's function called. This order guarantees that
// every scheduled time gets an outcome.
func (j *job) executePlan(ctx context.Context, g lease.Grant, planner func(*plan)) {
	current, record, own := j.beginRun(ctx, g, func(r *jobrecord.Record, own lease.Record) *Result {
		p := plan{record: r, now: jobrecord.Now(ctx)}
		p.mark, _ = slotmark.ParseMark(own.Data)
		planner(&p)
		j.logResults(ctx, p.skipped...)
		return p.run
	})
	if current == nil {
		return
	}
	run := &Run{Grant: g, Manual: current.Manual, Attempt: current.Attempt, checkpoint: record.Checkpoint}
	run.saveCheckpoint = func(ctx context.Context, data []byte) error { return j.saveCheckpointInRecord(ctx, g, data) }
	if j.kind == jobrecord.KindCron {
		run.ScheduledAt = current.ScheduledAt.In(j.schedule.location)
	}
	if j.kind == jobrecord.KindCron && !current.Manual {
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		if err := j.writeMark(ctx, g, own.Data, current.ScheduledAt); err != nil {
			cancel(err)
		}
	}
	j.finishRun(ctx, j.callFunction(ctx, run, *current))
}

// writeMark adds a scheduled time to the mark in the job's lease, so that callers of lease.Once do not run that time
// again. If the lease's data is not a mark, writeMark leaves it unchanged, because lease.Once refuses to run with such
// data anyway.
func (j *job) writeMark(ctx context.Context, g lease.Grant, data []byte, at time.Time) error {
	mark, ok := slotmark.ParseMark(data)
	if !ok || !mark.IsOpen(at, at) {
		return nil
	}
	return j.retry(ctx, func(ctx context.Context) error { return j.store.Put(ctx, g, mark.With(at).Encode()) })
}

// saveCheckpointInRecord stores a checkpoint of the run that holds g.
func (j *job) saveCheckpointInRecord(ctx context.Context, g lease.Grant, data []byte) error {
	if len(data) > jobrecord.MaxCheckpoint {
		var f lease.Faults
		f.Add("checkpoint size", len(data), fmt.Sprintf("at most %d bytes", jobrecord.MaxCheckpoint))
		return f.Err()
	}
	var lost error
	err := j.update(ctx, func(r *jobrecord.Record) error {
		_, err := j.checkHolder(ctx, g)
		if err == nil && (r.Current == nil || r.Current.Token != g.Token) {
			err = &lease.LostError{Name: g.Name, Owner: g.Owner, Token: g.Token, Reason: lease.ReasonReleased}
		}
		r.Checkpoint, lost = data, err
		return err
	})
	if lost == nil && errors.Is(err, lease.ErrLost) { // only the companion lease was lost
		return fmt.Errorf("%w: %v", lease.ErrUnavailable, err)
	}
	return err
}

// retryTimer determines when the next attempt after a failed run is due. It waits on the local clock, and for no longer
// than the backoff, so a replica with a wrong clock cannot postpone the attempt.
type retryTimer struct {
	failedToken uint64 // the token of the run that failed
	dueAt       time.Time
}

// checkDue reports whether the next attempt is due. If it is not, checkDue shortens p.wait so that the planner runs
// again in time.
func (t *retryTimer) checkDue(j *job, p *plan) bool {
	failure := p.record.LastFailure
	if t.failedToken != failure.Token {
		backoff := j.options.backoff(failure.Attempt)
		delay := min(p.record.Retry.At.Sub(p.now), backoff)
		if failure.Replica == j.config.Replica {
			delay += min(backoff/4, j.config.pollInterval()) // gives the other replicas a head start
		}
		t.failedToken, t.dueAt = failure.Token, time.Now().Add(delay)
	}
	left := time.Until(t.dueAt)
	p.wait = min(p.wait, left)
	return left <= 0
}
