package jobs

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
)

// A record has one definition of its job: the kind, the schedule and the number of shards. A replica writes its own when it
// starts. It cannot tell whether the replicas with another definition still run, so it writes its own again when the other
// has stood for a while. After a rollback, that repairs the record. While two releases run, they take turns, which the
// record notes as a conflict. What a replica runs depends on its own definition alone.
const (
	rivalPatience     = time.Minute
	versionPatience   = 3 * time.Minute // longer than the default backoff, so that a version that is still tried stays visible
	removalPatience   = 10 * time.Minute
	displaceRetryTime = 20 * time.Second
)

// rival is something in the record that does not describe this replica's release.
type rival struct {
	key        string // changes when its writer shows that it still runs; empty if there is no rival
	displaceAt time.Time
}

// definition returns the job's definition in the form of Record.Definition.
func (j *job) definition() string {
	r := jobrecord.Record{Kind: j.kind, Shards: j.shardCount, Schedule: j.schedule.expression, Zone: j.schedule.zone, OffsetMillis: j.offset.Milliseconds()}
	return r.Definition()
}

func (j *job) hasSchedule(r *jobrecord.Record) bool {
	return r.Schedule == j.schedule.expression && r.Zone == j.schedule.zone
}

// isDefinedIn reports whether the record has this replica's definition of the job.
func (j *job) isDefinedIn(r *jobrecord.Record) bool {
	own := j.definition()
	return r.Definition() == own && r.DefinedAs == own && r.Removed.IsZero() && recordTTL(r) == j.config.TTL
}

// registerAtStart writes this replica's definition into the record, unless it is there. It returns the record as it was
// before.
func (j *job) registerAtStart(ctx context.Context) (*jobrecord.Record, error) {
	j.registeredAt = jobrecord.Now(ctx)
	j.feed.data.Store(nil)
	record, err := j.readRecord(ctx)
	if err != nil || j.isDefinedIn(record) {
		return record, err
	}
	// A new schedule would skip a time for which the replicas with the present schedule are about to take their turn.
	untilDue := record.Next.Add(record.Offset()).Sub(j.registeredAt)
	if !record.Next.IsZero() && untilDue.Abs() < maxTurn && !j.hasSchedule(record) {
		wait.Sleep(ctx, untilDue+maxTurn)
	}
	return record, j.register(ctx)
}

// register writes this replica's definition into the record, and retries until ctx ends.
func (j *job) register(ctx context.Context) error {
	return j.retry(ctx, func() error {
		return j.update(ctx, time.Now(), func(r *jobrecord.Record) error {
			if j.active.Err() != nil {
				return context.Cause(j.active)
			}
			p := &plan{record: r, now: jobrecord.Now(ctx)}
			start := p.now
			if !r.Next.IsZero() {
				start = start.Add(-r.Offset())
			}
			if !r.Removed.IsZero() { // a job that is added again does not catch up on the time in between
				j.replaceSchedule(p, start)
			}
			r.Removed = time.Time{}
			j.define(p, start)
			j.addSkipped(ctx, p)
			return nil
		})
	})
}

// define puts this replica's definition into the plan's record. A changed schedule begins with its first time after start.
func (j *job) define(p *plan, start time.Time) {
	r := p.record
	if r.Kind != j.kind {
		r.Retry, r.Restart, r.Waiting, r.Trigger = nil, 0, nil, time.Time{}
		r.HadShards = r.HadShards || r.Kind == jobrecord.KindShards
	}
	if r.Kind == jobrecord.KindStartup && j.kind != jobrecord.KindStartup {
		r.Versions, r.Checkpoint = nil, nil
	}
	if !j.hasSchedule(r) {
		j.replaceSchedule(p, start)
	}
	r.Kind, r.Shards, r.OffsetMillis, r.TTLMillis = j.kind, j.shardCount, j.offset.Milliseconds(), j.config.TTL.Milliseconds()
	r.DefinedAs, p.recordChanged = r.Definition(), true
}

// findRival returns the key of the record's rival, and how long to tolerate it. The key is empty if there is none.
func (j *job) findRival(r *jobrecord.Record, now time.Time) (key string, patience time.Duration) {
	switch other := r.Definition(); {
	case r.Kind == "":
	case !r.Removed.IsZero():
		return "removed " + r.Removed.String(), removalPatience
	case other != j.definition():
		// A replica of a release without DefinedAs would not write its definition again, although it may outlive this one.
		if r.DefinedAs == other {
			return other, rivalPatience
		}
	case j.kind == jobrecord.KindCron || j.kind == jobrecord.KindLoop || j.kind == jobrecord.KindStartup && !j.startupSucceeded(r):
	case r.Current != nil: // this replica does not compete for the lease, but may have to record a crash
		return fmt.Sprint("running ", r.Current.Token), rivalPatience
	case j.kind == jobrecord.KindStartup && r.LastRunFailed() && r.LastFailure.Version != j.version:
		if r.Retry != nil {
			patience = max(r.Retry.At.Sub(now), 0)
		}
		return fmt.Sprint("failed ", r.LastFailure.Token), patience + versionPatience
	}
	return "", 0
}

// observeRival notes since when the record has had its rival, and logs a lasting conflict once.
func (j *job) observeRival(ctx context.Context, r *jobrecord.Record) {
	now := jobrecord.Now(ctx)
	if key, patience := j.findRival(r, now); key != j.rival.key {
		j.rival = rival{key, time.Now().Add(patience)}
	}
	if r.Conflict.Lasting(now) && !j.warnedAt.Equal(r.Conflict.Since) {
		j.warnedAt = r.Conflict.Since
		j.config.Logger.Warn("replicas disagree about the job, and each runs its own definition",
			"job", j.name, "since", r.Conflict.Since, "one", r.Definition(), "other", r.Conflict.Other)
	}
}

// displaceRival makes the record describe this replica's release, if a rival has stood for long enough. It returns the
// time until it should be called again.
func (j *job) displaceRival(ctx context.Context) time.Duration {
	if j.rival.key == "" || j.active.Err() != nil {
		return maxIdleTime
	}
	if left := time.Until(j.rival.displaceAt); left > 0 {
		return left
	}
	j.rival.displaceAt = time.Now().Add(displaceRetryTime)
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_ = j.update(ctx, time.Now(), func(r *jobrecord.Record) error { // a failure is retried
		p := &plan{record: r, now: jobrecord.Now(ctx)}
		if key, _ := j.findRival(r, p.now); key != j.rival.key || j.active.Err() != nil {
			return nil
		}
		if r.Current != nil {
			jobLease, err := jobstore.GetLease(ctx, j.store, j.name)
			if err != nil {
				return err
			}
			if jobLease.Token != r.Current.Token {
				j.recordCrash(ctx, r)
			}
		}
		switch {
		case !r.Removed.IsZero():
			r.Removed = time.Time{}
		case r.Definition() != j.definition():
			j.displaceDefinition(p)
			j.addSkipped(ctx, p)
		case j.kind == jobrecord.KindStartup && r.Current == nil && r.LastRunFailed():
			r.Abandoned, r.Retry, r.Restart = r.LastFailure.Token, nil, 0
		}
		return nil
	})
	return displaceRetryTime
}

// displaceDefinition replaces the definition in the plan's record, unless its replicas are at work.
func (j *job) displaceDefinition(p *plan) {
	r := p.record
	runsHere := r.Current != nil && r.Current.Replica == j.config.Replica
	isDue := !r.Next.IsZero() && !r.Next.Add(r.Offset()).After(p.now)
	switch {
	case runsHere:
	case r.Current != nil && r.Kind != j.kind:
		return
	case isDue && j.kind == jobrecord.KindCron: // takeOverSchedule decides
		return
	case isDue && p.now.Sub(r.Next.Add(r.Offset())) < j.config.TTL:
		return
	}
	j.takeOver(p)
}

// takeOver replaces another replica's definition in the plan's record, and notes the conflict. A time of this replica that
// is due stays open.
func (j *job) takeOver(p *plan) {
	r, start := p.record, p.now.Add(-j.offset)
	conflict := &jobrecord.Conflict{Since: p.now, Last: p.now, Other: r.Definition()}
	if r.Conflict.Ongoing(p.now) {
		conflict.Since = r.Conflict.Since
	}
	if j.kind == jobrecord.KindCron {
		if due := j.dueTime(p); !due.IsZero() {
			start = due.Add(-1)
		}
	}
	j.define(p, start)
	r.Conflict = conflict
}
