package jobs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobrecord"
	"github.com/raftlease/raftlease/lease"
)

// shutdownGrace is how long a stopping runner keeps trying to record an outcome. It is also the timeout for releasing a
// companion lease. It is long enough for an election. If the cluster has no quorum, a shutdown is delayed by this much.
const shutdownGrace = 3 * time.Second

// beginRun records the start of a run under the grant g. If an earlier holder left a run without an outcome, beginRun
// first records that run as crashed. It then calls choose, which returns the run to start, or nil. beginRun returns the
// chosen run, the job's record and the job's lease. The job's function may be called only if the returned run is not
// nil.
func (j *job) beginRun(ctx context.Context, g lease.Grant, choose func(*jobrecord.Record, lease.Record) *Result) (run *Result, record *jobrecord.Record, jobLease lease.Record) {
	var proposed *Result // the last run written to the record; it may have been stored even if the update failed
	var lost error
	err := j.retry(ctx, func(ctx context.Context) error {
		err := j.update(ctx, func(r *jobrecord.Record) (err error) {
			run, record = nil, r
			jobLease, err = j.checkHolder(ctx, g)
			if errors.Is(err, lease.ErrLost) {
				lost = err
			}
			if err != nil || r.Kind == "" {
				return err
			}
			if r.Current != nil && r.Current.Token == g.Token { // an earlier attempt at this update was stored
				run = r.Current
				return nil
			}
			if r.Current != nil {
				crash := r.Crash()
				crash.Ended = jobrecord.Now(ctx)
				j.logResults(ctx, crash)
				j.recordOutcome(r, crash)
			}
			run = choose(r, jobLease)
			if run != nil {
				run.Replica, run.Token, run.Started = j.config.Replica, g.Token, jobrecord.Now(ctx)
				r.Current, r.Retry, proposed = run, nil, run
			}
			if run != nil && j.config.URL != "" {
				r.URLs = map[string]string{jobrecord.ReplicaKey(g.Owner): j.config.URL}
			}
			return nil
		})
		if lost != nil {
			return nil
		}
		return err
	})
	if err == nil && lost == nil {
		return run, record, jobLease
	}
	if proposed != nil { // record it as interrupted, because a stored run without an outcome would count as a crash
		result := *proposed
		result.Outcome, result.Error = jobrecord.Interrupted, cmp.Or(lost, context.Cause(ctx), err).Error()
		result.Ended = jobrecord.Now(ctx)
		j.updateWithRetries(func(r *jobrecord.Record) {
			if r.Current != nil && r.Current.Token == g.Token {
				j.logResults(ctx, result)
				j.recordOutcome(r, result)
			}
		})
	}
	return nil, nil, jobLease
}

// finishRun logs the outcome of the current run and records it, unless a later holder has already
// recorded the run as crashed.
func (j *job) finishRun(ctx context.Context, result Result) {
	j.logResults(ctx, result)
	j.updateWithRetries(func(r *jobrecord.Record) {
		if r.Current != nil && r.Current.Token == result.Token {
			j.recordOutcome(r, result)
		}
	})
}

// updateWithRetries applies an idempotent change to the record. It keeps retrying even after the job's lease is lost, and gives
// up shutdownGrace after the runner has stopped.
func (j *job) updateWithRetries(change func(*jobrecord.Record)) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(j.runnerCtx))
	defer cancel()
	stop := context.AfterFunc(j.runnerCtx, func() {
		sleep(ctx, shutdownGrace, nil)
		cancel()
	})
	defer stop()
	err := j.retry(ctx, func(ctx context.Context) error {
		return j.update(ctx, func(r *jobrecord.Record) error {
			change(r)
			return nil
		})
	})
	if err != nil {
		j.config.Logger.Warn("cannot record the outcome of a run", "job", j.name, "error", err)
	}
}

// recordOutcome replaces the current run by its result, and decides whether another attempt follows.
func (j *job) recordOutcome(r *jobrecord.Record, result Result) {
	r.Current, r.URLs = nil, nil
	r.Add(result)
	succeeded := result.Outcome == jobrecord.Succeeded
	again := !result.ScheduledAt.IsZero() && result.Attempt < j.options.Attempts
	if i := slices.IndexFunc(r.Versions, func(v jobrecord.Version) bool { return v.Version == result.Version }); i >= 0 {
		again = j.options.Attempts == 0 || result.Attempt%j.options.Attempts != 0
		r.Versions[i].Succeeded = succeeded
		if succeeded {
			r.Checkpoint = nil
		} else {
			r.Versions[i].Failures = result.Attempt
		}
	}
	if again && !succeeded {
		r.Retry = &jobrecord.Retry{At: result.Ended.Add(j.options.backoff(result.Attempt))}
	}
}
