package jobs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/internal/jobstate/slotmark"
	"github.com/raftlease/raftlease/lease"
)

// plan describes the next action of a job. A planner function fills in the plan, based on a job record that has no
// current run. The planner also modifies that record, but only in memory.
type plan struct {
	record    *jobrecord.Record
	now       time.Time
	isPreview bool          // the replica does not hold the lease yet, and waits for its turn
	mark      slotmark.Mark // the slots marked in the data of the job's lease; zero in a preview

	run           *Result       // the run to start
	dueSince      time.Time     // when that run became due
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

// runPlanned runs a cron job or a start-up task until ctx ends or the job has finished. Every replica runs the planner on
// its own copy of the record, and competes for the lease only if there is something to do. The replica that gets the lease
// runs the planner again.
func (j *job) runPlanned(ctx context.Context, planner func(*plan)) {
	failing := false
	for ctx.Err() == nil {
		p := j.awaitWork(ctx, planner)
		if p.err != nil {
			j.runner.stop(p.err)
		}
		if p.jobFinished || ctx.Err() != nil {
			return
		}
		err := j.compete(ctx, p, planner)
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

// awaitWork returns when the planner has something to do, the current run has lost its lease, or ctx has ended.
func (j *job) awaitWork(ctx context.Context, planner func(*plan)) *plan {
	for ctx.Err() == nil {
		record, err := j.loadRecord(ctx)
		if err != nil {
			break
		}
		if j.startupSucceeded(record) { // a current run belongs to another version
			return &plan{jobFinished: true}
		}
		for unchanged := true; unchanged; {
			p := &plan{record: record.Clone(), now: jobrecord.Now(ctx), isPreview: true, wait: maxIdleTime}
			if record.Current != nil {
				unchanged = j.idle(ctx, j.config.pollInterval())
				if unchanged && !j.isHeld(ctx) {
					return p
				}
				continue
			}
			planner(p)
			if p.hasWork() || p.jobFinished {
				return p
			}
			unchanged = j.idle(ctx, p.wait)
		}
	}
	return &plan{jobFinished: true}
}

// isHeld reports whether the job's lease is known to be held. On a SQL store, a read is cheaper than a refused acquire.
func (j *job) isHeld(ctx context.Context) bool {
	jobLease, err := j.getLease(ctx, j.name)
	return err == nil && jobLease.Held()
}

// compete acquires the job's lease and calls execute. If the lease is held, it returns lease.ErrHeld instead of waiting.
// It returns nil without the lease if the record has changed since the preview.
func (j *job) compete(ctx context.Context, preview *plan, planner func(*plan)) error {
	if j.kind == jobrecord.KindCron {
		leaveRuns := j.runner.runs.enter(ctx, preview.dueSince, j.feed.changed)
		if leaveRuns == nil {
			return nil
		}
		defer leaveRuns()
	}
	leaveCalls := j.runner.calls.enter(ctx, time.Now(), j.feed.changed)
	if leaveCalls == nil {
		return nil
	}
	defer leaveCalls()
	if data := j.feed.data.Load(); data == nil || !bytes.Equal(*data, j.lastRead) {
		return nil
	}
	if j.runner.shardWatch == nil {
		if changed, err := j.recordHasChanged(ctx); changed || err != nil {
			return err
		}
	}
	settings := j.leaseJob()
	settings.NoWait = true
	store := &outcomeStore{Store: j.store}
	return lease.Run(j.runner.runCtx, store, settings, func(ctx context.Context, g lease.Grant) error {
		leaveCalls()
		store.outcome = j.execute(ctx, g, planner)
		return nil
	})
}

// recordHasChanged reads a polled record, and reports whether it differs from the preview's. Another replica has then
// usually done the work, and one read has saved four writes.
func (j *job) recordHasChanged(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	seen := j.feed.data.Load()
	companion, err := jobstore.GetLease(ctx, j.store, j.name+jobrecord.Suffix)
	if err != nil {
		return false, err
	}
	j.feed.replace(seen, companion.Data)
	return !bytes.Equal(companion.Data, j.lastRead), nil
}

// execute makes one run under the grant g: it plans and starts the run, calls the function and records the outcome. A
// single write records the start and closes the scheduled time, and only then is the function called. This order
// guarantees that every scheduled time gets an outcome. execute returns the outcome, or "" if there was nothing to run.
func (j *job) execute(ctx context.Context, g lease.Grant, planner func(*plan)) string {
	record, jobLease := j.startRun(ctx, g, planner)
	if record == nil {
		return ""
	}
	current := *record.Current
	run := &Run{Name: j.name, Kind: j.kind, Grant: g, Manual: current.Manual, Attempt: current.Attempt, checkpoint: record.Checkpoint}
	run.saveCheckpoint = func(ctx context.Context, data []byte) error { return j.saveCheckpointInRecord(ctx, g, data) }
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if j.kind == jobrecord.KindCron {
		run.ScheduledAt = current.ScheduledAt.In(j.schedule.location)
	}
	if j.kind == jobrecord.KindCron && !current.Manual {
		if err := j.writeMark(ctx, g, jobLease.Data, current.ScheduledAt); err != nil {
			cancel(err)
		}
	}
	o := j.callFunction(ctx, run, current, func(ctx context.Context) {
		if j.awaitCancellation(ctx, g.Token) {
			cancel(errCanceled)
		}
	})
	j.finishRun(ctx, o)
	return o.Outcome
}

// awaitCancellation returns true when an operator has canceled the run with the given token, and false when ctx ends.
func (j *job) awaitCancellation(ctx context.Context, token uint64) bool {
	for ctx.Err() == nil {
		record, err := j.readRecord(ctx)
		if err != nil {
			break
		}
		if control := record.CurrentControl(); control != nil && control.Token == token && control.Canceled {
			return true
		}
		j.observeRival(ctx, record)
		for j.idle(ctx, maxIdleTime) {
		}
	}
	return false
}

// writeMark adds a scheduled time to the mark in the job's lease, so that callers of lease.Once do not run that time
// again. If the lease's data is not a mark, writeMark leaves it unchanged, because lease.Once refuses to run with such
// data anyway.
func (j *job) writeMark(ctx context.Context, g lease.Grant, data []byte, at time.Time) error {
	mark, ok := slotmark.ParseMark(data)
	if !ok || !mark.IsOpen(at, at) {
		return nil
	}
	mark = mark.With(at)
	return j.retry(ctx, func() error {
		return j.runner.call(ctx, urgent, func(ctx context.Context) error {
			err := j.store.Put(ctx, g, mark.Encode())
			switch {
			case !jobstore.IsFull(err):
				return err
			case len(data) == 0: // no caller of lease.Once has ever run the job, and none can while the quota is full
				return nil
			}
			return j.store.Put(ctx, g, slotmark.Mark{Latest: mark.Latest}.Encode()) // without its gaps, a mark closes more and does not grow
		})
	})
}

// saveCheckpointInRecord stores a checkpoint of the run that holds g.
func (j *job) saveCheckpointInRecord(ctx context.Context, g lease.Grant, data []byte) error {
	if len(data) > jobrecord.MaxCheckpoint {
		var f lease.Faults
		f.Add("checkpoint size", len(data), fmt.Sprintf("at most %d bytes", jobrecord.MaxCheckpoint))
		return f.Err()
	}
	var lost error
	err := j.withRoom(ctx, func() error {
		return j.update(ctx, time.Now(), func(r *jobrecord.Record) error {
			_, err := j.checkHolder(ctx, g)
			if err == nil && (r.Current == nil || r.Current.Token != g.Token) {
				err = &lease.LostError{Name: g.Name, Owner: g.Owner, Token: g.Token, Reason: lease.ReasonReleased}
			}
			r.Checkpoint, lost = data, err
			return err
		})
	})
	if lost == nil && errors.Is(err, lease.ErrLost) { // only the companion lease was lost
		return fmt.Errorf("%w: %v", lease.ErrUnavailable, err)
	}
	return err
}

// outcomeStore adds the outcome of a run to the release of its lease, so that the lease's history agrees with the record.
// It also hides the store's lease.Drainer methods, because the runner decides when a shutdown cancels a run.
type outcomeStore struct {
	lease.Store
	outcome string
}

func (s *outcomeStore) Release(ctx context.Context, g lease.Grant) error {
	outcome := lease.Outcome(s.outcome)
	if s.outcome == jobrecord.Canceled {
		outcome = lease.OutcomeInterrupted
	}
	return s.Store.Release(ctx, g.WithOutcome(outcome))
}
