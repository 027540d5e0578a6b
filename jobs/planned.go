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

// plan describes the next action of a cron job or a start-up task. A planner fills it in from a record that has no
// current run, and changes that record without calling the store.
type plan struct {
	record *jobrecord.Record
	now    time.Time
	mark   slotmark.Mark // from the job's own lease; zero until the lease is held

	run     *Result       // the run to start
	skipped []Result      // the outcomes that were added to the record
	changed bool          // the record must be stored, even without a run
	wait    time.Duration // time until the planner has something to do, if the record stays the same
	done    bool          // the job has finished on this replica
	err     error         // set if it finished without a success
}

func (p *plan) hasWork() bool { return p.run != nil || p.changed }

func (p *plan) wakeAt(t time.Time) {
	if t.After(p.now) {
		p.wait = min(p.wait, t.Sub(p.now))
	}
}

// runPlanned runs a cron job or a start-up task. Every replica plans on a copy of the record, and
// competes for the lease only if there is something to do. The winner plans again under the lease.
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
			if p.done {
				return
			}
			if !p.hasWork() {
				j.awaitPlan(ctx, record, planner, p)
				continue
			}
		} else if j.startupSucceeded(record) { // the run is of another version
			return
		}
		err = j.tryStep(ctx, record, planner)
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
	p := plan{record: record, now: jobrecord.Now(ctx), wait: maxIdle}
	planner(&p)
	return p
}

// awaitPlan returns when there is something to do or the record has changed. It does not call the store.
func (j *job) awaitPlan(ctx context.Context, record *jobrecord.Record, planner func(*plan), p plan) {
	for !p.hasWork() && j.idle(ctx, p.wait) {
		p = j.previewPlan(ctx, record, planner)
	}
}

// tryStep executes the next plan under the job's lease. It returns lease.ErrHeld instead of waiting.
func (j *job) tryStep(ctx context.Context, record *jobrecord.Record, planner func(*plan)) error {
	if record.Current != nil { // a read is cheaper than an acquire, on SQL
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
		j.step(ctx, g, planner)
		return nil
	})
}

// step stores the next plan, and executes its run. The order is what makes the outcome guarantee hold:
// one write records the run and closes its scheduled time, and only then is the function called.
func (j *job) step(ctx context.Context, g lease.Grant, planner func(*plan)) {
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
	run.save = func(ctx context.Context, data []byte) error { return j.saveInRecord(ctx, g, data) }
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

// writeMark adds a scheduled time to the mark in the job's lease, so that callers of lease.Once do not
// run it again. Other data is left alone: those callers refuse to run with it.
func (j *job) writeMark(ctx context.Context, g lease.Grant, data []byte, at time.Time) error {
	mark, ok := slotmark.ParseMark(data)
	if !ok || !mark.IsOpen(at, at) {
		return nil
	}
	return j.retry(ctx, func(ctx context.Context) error { return j.store.Put(ctx, g, mark.With(at).Encode()) })
}

// saveInRecord stores a checkpoint of the run that holds g.
func (j *job) saveInRecord(ctx context.Context, g lease.Grant, data []byte) error {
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

// retryTimer determines when the pending attempt of a record is due. It waits on the local clock, and for no longer
// than the backoff, so a writer with a wrong clock cannot postpone the attempt.
type retryTimer struct {
	token uint64 // the token of the run that failed
	due   time.Time
}

// expired reports whether the attempt is due, and otherwise makes p wake up when it is.
func (t *retryTimer) expired(j *job, p *plan) bool {
	failure := p.record.LastFailure
	if t.token != failure.Token {
		backoff := j.options.backoff(failure.Attempt)
		delay := min(p.record.Retry.At.Sub(p.now), backoff)
		if failure.Replica == j.config.Replica {
			delay += min(backoff/4, j.config.pollInterval()) // another replica goes first
		}
		t.token, t.due = failure.Token, time.Now().Add(delay)
	}
	left := time.Until(t.due)
	p.wait = min(p.wait, left)
	return left <= 0
}
