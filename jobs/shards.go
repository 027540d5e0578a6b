package jobs

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/jobrules"
	"github.com/raftlease/raftlease/lease"
)

// soleNodeStartDelay is how long the only node of a cluster waits before it takes shards. No other node is about to start the
// job, and a delay of zero would mean the default.
const soleNodeStartDelay = 100 * time.Millisecond

// shardRunner runs the shards of a job on this replica, until a pause or the shutdown.
type shardRunner struct {
	*job
	failures  []int          // by shard: the consecutive failures on this replica
	gaveUpAt  []time.Time    // by shard: the end of the last run on this replica, if it had a permanent error
	recording sync.WaitGroup // the outcomes that are being written
}

// competeForShards runs the shards whose leases this replica gets, until ctx ends.
func (j *job) competeForShards(ctx context.Context, failures []int) error {
	settings := j.leaseJob()
	settings.Owner = ""
	shards := lease.Shards{Names: lease.Numbered(j.rules.Shards), Owner: j.config.Replica}
	if j.runner.shardWatch != nil {
		shards.Watcher = j.runner.shardWatch
	}
	if node, ok := j.store.(embeddedNode); ok && len(node.Status().Members) == 1 {
		shards.StartDelay = soleNodeStartDelay
	}
	s := &shardRunner{job: j, failures: failures, gaveUpAt: make([]time.Time, j.rules.Shards)}
	defer s.recording.Wait()
	return lease.Spread(ctx, j.store, settings, shards, s.holdShard)
}

// holdShard runs the named shard repeatedly under the grant g, until ctx ends or another replica should take over.
func (s *shardRunner) holdShard(ctx context.Context, name string, g lease.Grant) error {
	shard, _ := strconv.Atoi(name) // the shards are named by their numbers
	if s.isBackingOff(ctx, shard) {
		return errors.New("the shard has failed with a permanent error, so this replica leaves it to the others until its backoff has passed")
	}
	s.gaveUpAt[shard] = time.Time{}
	return s.runRepeatedly(ctx, &s.failures[shard], func(attempt int) *outcome {
		o := s.runShard(ctx, g, shard, attempt)
		if o != nil && o.cause == jobrules.Permanent {
			s.gaveUpAt[shard] = o.Ended
		}
		return o
	})
}

// isBackingOff reports whether a shard has come back too soon to a replica on which it has returned a permanent error. The
// backoff counts from the shard's latest failure on any replica, so more replicas do not make more calls.
func (s *shardRunner) isBackingOff(ctx context.Context, shard int) bool {
	gaveUpAt, backoff := s.gaveUpAt[shard], s.rules.BackoffAfter(s.failures[shard])
	isRecent := func(t time.Time) bool { return jobrecord.Now(ctx).Sub(t).Abs() < backoff }
	seen := s.feed.latest.Load()
	if gaveUpAt.IsZero() || isRecent(gaveUpAt) || seen == nil {
		return isRecent(gaveUpAt)
	}
	record, err := seen.decode()
	return err == nil && slices.ContainsFunc(record.Recent, func(o Result) bool {
		return o.Shard == strconv.Itoa(shard) && isFailure(o) && isRecent(o.Ended)
	})
}

// runShard calls the job's function once for a shard, unless the job is paused. It records neither the start of the run
// nor an interruption, because thousands of shards can move at once.
func (s *shardRunner) runShard(ctx context.Context, g lease.Grant, shard, attempt int) *outcome {
	var shardLease lease.Record
	paused := false
	err := s.retry(ctx, func() error {
		companion, err := s.getLease(ctx, s.name+jobrecord.Suffix) // the feed may not show a pause yet
		if err != nil {
			return err
		}
		record, err := jobrecord.Decode(companion.Data)
		if err != nil {
			return err
		}
		paused = record.Pause.Active(jobrecord.Now(ctx))
		shardLease, err = s.getLease(ctx, g.Name)
		if err == nil && !paused && record.URLs[jobrecord.ReplicaKey(g.Owner)] != s.config.URL {
			err = s.advertiseURL(ctx, jobrecord.ReplicaKey(g.Owner))
		}
		return err
	})
	if err != nil || paused {
		return nil
	}
	run := s.newLoopRun(g, shardLease, attempt)
	run.Shard = shard
	o := s.callFunction(ctx, run, Result{
		Shard: strconv.Itoa(shard), Attempt: attempt, Replica: s.config.Replica, Token: g.Token, Started: jobrecord.Now(ctx),
	}, nil)
	if o.Outcome != OutcomeInterrupted {
		s.recordOutcome(ctx, o)
	}
	return &o
}

// recordOutcome writes the outcome of a shard's run, and waits for the write and the hooks. That wait limits the outcomes in
// flight. If the record is stuck, the write goes on in the background instead, so that the shard can restart.
func (s *shardRunner) recordOutcome(ctx context.Context, o outcome) {
	pending, written := context.WithCancel(context.WithoutCancel(ctx))
	s.recording.Go(func() {
		defer written()
		s.finishRun(ctx, o)
	})
	for {
		seen := s.feed.latest.Load()
		if !wait.Sleep(pending, s.config.pollInterval()) || s.isRecordStuck(pending, seen) {
			return
		}
	}
}

// isRecordStuck reports whether the job's record is locked and has not changed since the version seen. A writer that has died
// leaves it so for a TTL.
func (s *shardRunner) isRecordStuck(ctx context.Context, seen *seenRecord) bool {
	if s.feed.latest.Load() != seen {
		return false
	}
	companion, err := s.getLease(ctx, s.name+jobrecord.Suffix)
	return err == nil && companion.Held()
}

// advertiseURL adds this replica's URL to the record of a sharded job. It also removes the URLs of replicas that hold
// none of the job's leases. Those replicas are gone, because lease.Spread holds at least one lease for each running
// replica.
func (j *job) advertiseURL(ctx context.Context, key string) error {
	return j.update(ctx, ordinaryCall, nil, func(c *jobrules.Change) error {
		if c.Record.URLs[key] == j.config.URL {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		leases, err := j.store.List(ctx, j.name+"/")
		present := map[string]bool{}
		for _, l := range leases {
			present[jobrecord.ReplicaKey(l.Owner)] = true
		}
		c.Advertise(key, present)
		return err
	})
}
