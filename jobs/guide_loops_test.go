package jobs_test

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// This file has the loop and the shards of docs/guides/loops.md.

func poller(r *jobs.Runner, pollOnce func(context.Context) error) {
	r.Loop("billing/poller", func(ctx context.Context, _ *jobs.Run) error {
		for ctx.Err() == nil { // ctx ends if this replica stops or loses the lease
			if err := pollOnce(ctx); err != nil {
				return err
			}
		}
		return nil
	})
}

// The fault strikes the holder in the middle of a poll, which takes a second unless its context ends.
func TestPoller_PollsOnOneReplicaThroughAFault(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*replica)
		pause time.Duration // the longest time without a completed poll
	}{
		"stop":       {(*replica).stop, lease.DefaultTTL / 2}, // the other replica polls for the lease
		"crash":      {(*replica).kill, lease.DefaultTTL + 3*time.Second},
		"lost lease": {func(r *replica) { r.disconnected.Store(true) }, lease.DefaultTTL + 3*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				var polling, polls atomic.Int32
				s.startReplicas(2, func(r *jobs.Runner, replica string) {
					poller(r, func(ctx context.Context) error {
						defer polling.Add(-1)
						if polling.Add(1) > 1 {
							t.Errorf("%s polls beside another replica", replica)
						}
						if err := workFor(time.Second)(ctx, nil); err != nil {
							return err
						}
						polls.Add(1)
						return nil
					})
				})
				sleepUntil(10500 * time.Millisecond)
				c.fault(s.holder("billing/poller"))
				sleepUntil(time.Minute)
				if got, want := polls.Load(), int32((time.Minute-c.pause)/time.Second); got < want {
					t.Errorf("%d polls in a minute, want at least %d", got, want)
				}
			})
		})
	}
}

func partitions(r *jobs.Runner, consume func(ctx context.Context, partition int, offset []byte) ([]byte, error)) {
	r.Shards("billing/events", 64, func(ctx context.Context, run *jobs.Run) error {
		for ctx.Err() == nil {
			offset, err := consume(ctx, run.Shard, run.LastCheckpoint())
			if err != nil {
				return err
			}
			// Save the batch even if the shard has begun to move meanwhile.
			if err := run.Checkpoint(context.WithoutCancel(ctx), offset); err != nil {
				return err
			}
		}
		return nil
	})
}

// partitionLog counts the batches that were consumed.
type partitionLog struct {
	t       *testing.T
	next    [64]atomic.Int64 // the offset after the last batch
	repeats [64]atomic.Int64
}

// register makes a replica consume a batch a second. It finishes a batch that it has begun, as a sender of mail does.
func (l *partitionLog) register(r *jobs.Runner, _ string) {
	partitions(r, func(_ context.Context, partition int, offset []byte) ([]byte, error) {
		n, _ := strconv.ParseInt(string(offset), 10, 64)
		want := l.next[partition].Swap(n + 1)
		if n > want {
			l.t.Errorf("partition %d skips from %d to %d", partition, want, n)
		}
		l.repeats[partition].Add(want - n)
		time.Sleep(time.Second)
		return strconv.AppendInt(nil, n+1, 10), nil
	})
}

// wantProgress checks that every partition is being consumed, and has repeated at most maxRepeats batches.
func (l *partitionLog) wantProgress(maxRepeats int64) {
	l.t.Helper()
	var before [64]int64
	for i := range before {
		before[i] = l.next[i].Load()
	}
	time.Sleep(3 * time.Second)
	for i := range before {
		if now, repeats := l.next[i].Load(), l.repeats[i].Load(); now <= before[i] || repeats > maxRepeats {
			l.t.Errorf("partition %d went from %d to %d, and has repeated %d batches", i, before[i], now, repeats)
		}
	}
}

// Old and new replicas run side by side, and every shard moves in the middle of a batch.
func TestPartitions_RepeatNoBatchInARollout(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		log := &partitionLog{t: t}
		s.startReplicas(3, log.register)
		for i := range 3 {
			time.Sleep(10300 * time.Millisecond)
			s.startReplicas(1, log.register)
			time.Sleep(10300 * time.Millisecond)
			s.replicas[i].stop()
		}
		time.Sleep(10 * time.Second)
		log.wantProgress(0)
	})
}

func TestPartitions_RepeatAtMostOneBatchAfterACrash(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		log := &partitionLog{t: t}
		s.startReplicas(2, log.register)
		time.Sleep(10300 * time.Millisecond)
		s.replicas[0].kill()
		time.Sleep(2 * lease.DefaultTTL)
		log.wantProgress(1)
	})
}

// blockedWrites is a store whose Put waits for its context, as on a node without a majority.
type blockedWrites struct {
	jobs.Store
	blocked *atomic.Bool
}

func (s blockedWrites) Put(ctx context.Context, g lease.Grant, data []byte) error {
	if s.blocked.Load() {
		<-ctx.Done()
		return errors.Join(lease.ErrUnavailable, ctx.Err())
	}
	return s.Store.Put(ctx, g, data)
}

// The context of the checkpoint never ends, so the runner's own limit must end the call.
func TestPartitions_StopInAnOutage(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		var blocked atomic.Bool
		s.wrap = func(inner jobs.Store) jobs.Store { return blockedWrites{inner, &blocked} }
		s.startReplicas(1, (&partitionLog{t: t}).register)
		time.Sleep(10300 * time.Millisecond)
		blocked.Store(true)
		began := time.Now()
		s.replicas[0].kill()
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("the replica took %v to stop, which is longer than Kubernetes waits", took)
		}
	})
}
