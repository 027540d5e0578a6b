package run

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobrules"
	"github.com/raftlease/raftlease/internal/jobstate/jobstore"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

const (
	maxRecordPollInterval = 2 * time.Second
	recordCallTimeout     = 10 * time.Second

	// recordPatience is how long a host waits before it repeats a write that the store has refused, and before it replaces
	// the shard count of another host. Package jobs waits as long, so the two take turns and the record notes the conflict.
	recordPatience = jobrules.RivalPatience

	// shardRecordSize holds a full list of recent exits. The record always has this size, so that it still fits when the
	// data quota is full.
	shardRecordSize = 3 << 10
)

var errPaused = errors.New("the job is paused")

// shardRecord keeps the job record of run --shards, through which "raftlease jobs" shows and pauses it.
//
// A jobs.Runner runs nothing without its record. The shards of this command need only their own leases: they also run if
// the access rules do not cover the record, the data quota is full, or a job of another kind has the same name.
type shardRecord struct {
	store  jobs.Store
	name   string
	count  int
	ttl    time.Duration
	stderr io.Writer
	exits  chan jobrecord.Result // outcomes that the next write records

	pause      *jobrecord.Pause // as last read
	registered bool             // the record has had this host's shard count
	rivalSince time.Time        // since when it has had another; zero if it has not
	refusedAt  time.Time        // when the store last refused a write
	warned     bool
	reads      wait.Outage // the reads that have had transient errors since the last one that had none
}

func newShardRecord(store jobs.Store, name string, count int, ttl time.Duration, stderr io.Writer) *shardRecord {
	return &shardRecord{store: store, name: name, count: count, ttl: ttl, stderr: stderr, exits: make(chan jobrecord.Result, 4*count)}
}

// addExit queues the outcome of a program that has exited by itself. It drops the outcome rather than delay the restart.
// It is safe for concurrent use.
func (s *shardRecord) addExit(result jobrecord.Result, err error) {
	result.Outcome, result.Ended = jobrecord.Succeeded, time.Now().UTC()
	if err != nil {
		result.Outcome, result.Error = jobrecord.Failed, err.Error()
	}
	s.queue(result)
}

func (s *shardRecord) queue(result jobrecord.Result) {
	select {
	case s.exits <- result:
	default:
	}
}

// runUnlessPaused calls spread whenever the job is not paused, until ctx ends or spread fails. spread must start no program
// before mayStart is closed. It is called before the first read of the record, so that it reports an unavailable store.
func (s *shardRecord) runUnlessPaused(ctx context.Context, spread func(ctx context.Context, mayStart <-chan struct{}) error) error {
	for {
		unpaused, pause := context.WithCancelCause(ctx)
		mayStart, done := make(chan struct{}), make(chan error, 1)
		go func() {
			done <- spread(unpaused, mayStart)
			pause(nil)
		}()
		known := s.pollUntil(unpaused, func(bool) bool { return true })
		if known && !s.pause.Active(time.Now()) {
			close(mayStart)
			s.pollUntil(unpaused, func(paused bool) bool { return paused })
		}
		pause(errPaused)
		if err := <-done; err != nil || ctx.Err() != nil {
			return err
		}
		fmt.Fprintf(s.stderr, "raftlease: %s is paused; \"raftlease jobs resume\" ends the pause\n", s.name)
		if !s.pollUntil(ctx, func(paused bool) bool { return !paused }) {
			return nil
		}
	}
}

// pollUntil keeps the record up to date until done accepts the state of the pause. It returns false if ctx ends first.
func (s *shardRecord) pollUntil(ctx context.Context, done func(paused bool) bool) bool {
	for ctx.Err() == nil {
		record, err := s.read(ctx)
		if ctx.Err() != nil {
			break
		}
		s.reportLastingOutage(err)
		if err == nil {
			s.pause = record.Pause
		}
		if !isTransient(err) && done(s.pause.Active(time.Now())) {
			return true
		}
		if err == nil && (s.shouldDefine(record) || len(s.exits) > 0) && time.Since(s.refusedAt) >= recordPatience {
			err = s.write(ctx)
		}
		if err != nil && !isTransient(err) && ctx.Err() == nil && !s.warned {
			s.warned = true
			fmt.Fprintf(s.stderr, "raftlease: continuing without the job's record, so \"raftlease jobs\" may not show or pause %s: %v\n", s.name, err)
		}
		wait.Sleep(ctx, min(s.ttl/3, maxRecordPollInterval))
	}
	return false
}

// reportLastingOutage takes the result of a read, and prints its error if reads have kept failing. A host neither
// starts nor resumes its shards without a read, and while it is paused, nothing else calls the store.
func (s *shardRecord) reportLastingOutage(err error) {
	if !isTransient(err) {
		err = nil
	}
	s.reads.Observe(err)
	if s.reads.ShouldReport() {
		fmt.Fprintf(s.stderr, "raftlease: cannot read whether %s is paused, retrying: %v\n", s.name, err)
	}
}

// isTransient reports whether a call that failed with err may succeed soon without an operator.
func isTransient(err error) bool {
	if _, full := errors.AsType[*lease.FullError](err); full || errors.Is(err, lease.ErrDenied) {
		return false
	}
	for _, target := range []error{lease.ErrUnavailable, lease.ErrUnknownOutcome, lease.ErrHeld, lease.ErrLost, context.Canceled, context.DeadlineExceeded} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// read returns the record, whose Kind is empty if there is none.
func (s *shardRecord) read(ctx context.Context) (*jobrecord.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, recordCallTimeout)
	defer cancel()
	record, err := jobstore.Read(ctx, s.store, s.name)
	if err != nil {
		return nil, err
	}
	return record, s.checkKind(record)
}

// checkKind rejects the record of another kind of job, whose pause does not apply.
func (s *shardRecord) checkKind(record *jobrecord.Record) error {
	if record.Kind == "" || record.Kind == jobrecord.KindShards {
		return nil
	}
	s.pause = nil
	return fmt.Errorf(`a %s job has the same name; if that job no longer exists, use "raftlease jobs forget"`, record.Kind)
}

// shouldDefine reports whether this host should write its shard count into record. It does so when it starts, and again
// when another count has stood for a while, which repairs the record after a rollback.
func (s *shardRecord) shouldDefine(record *jobrecord.Record) bool {
	switch {
	case record.Shards == s.count && record.Removed.IsZero():
		s.registered, s.rivalSince = true, time.Time{}
		return false
	case !s.registered || record.Kind == "":
		return true
	case s.rivalSince.IsZero():
		s.rivalSince = time.Now()
	}
	return time.Since(s.rivalSince) >= recordPatience
}

// write stores the shard count and the queued exits.
func (s *shardRecord) write(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recordCallTimeout)
	defer cancel()
	var exits []jobrecord.Result
	defines := false
	rules := jobrules.Replica{Kind: jobrecord.KindShards, Shards: s.count, TTL: s.ttl}
	writer := jobstore.Writer{Store: s.store, Name: s.name, TTL: s.ttl, MinSize: shardRecordSize, Shorten: true}
	_, err := writer.Commit(ctx, func(record *jobrecord.Record) error {
		if err := s.checkKind(record); err != nil {
			return err
		}
		c := rules.Begin(record, jobrecord.Now(ctx))
		defines = s.shouldDefine(record)
		if defines && s.registered && record.Kind != "" {
			c.Displace()
		}
		if defines {
			c.Register()
		}
		for range len(s.exits) {
			exits = append(exits, <-s.exits)
			c.EndShard(exits[len(exits)-1])
		}
		return nil
	})
	switch {
	case err == nil && defines:
		s.registered, s.rivalSince = true, time.Time{}
	case errors.Is(err, jobstore.ErrOtherWriter):
		for _, result := range exits {
			s.queue(result)
		}
	case err != nil && !isTransient(err) && ctx.Err() == nil:
		s.refusedAt = time.Now()
	}
	return err
}
