package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// One error in a hundred batches, at five batches a second. One Backoff for each error costs 5 % of the time.
func TestShards_ProgressRestartsTheBackoff(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		const shards, span, batchTime = 4, 20 * time.Minute, 200 * time.Millisecond
		var sent atomic.Int64
		var dice [shards]*rand.Rand
		for i := range dice {
			dice[i] = rand.New(rand.NewPCG(1, uint64(i)))
		}
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			r.Shards("relay", shards, func(ctx context.Context, run *jobs.Run) error {
				for workFor(batchTime)(ctx, run) == nil && dice[run.Shard].IntN(100) > 0 {
					if err := run.Checkpoint(ctx, fmt.Append(nil, sent.Add(1))); err != nil {
						return err
					}
				}
				return errRefused
			})
		})
		sleepUntil(span)
		if idle := 100 - 100*sent.Load()/int64(shards*span/batchTime); idle > 10 {
			t.Errorf("the shards were idle for %d %% of the time", idle)
		}
	})
}

// Neither a slow failure nor a checkpoint that only has a new time is progress.
func TestLoop_GivesWayAfterSlowFailures(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, replica string) {
			r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
				if replica != "r0" {
					return runUntilCanceled(ctx, run)
				}
				return errors.Join(run.Checkpoint(ctx, []byte(time.Now().String())), workFor(30*time.Second)(ctx, run), errRefused)
			})
		})
		sleepUntil(3 * time.Minute)
		if name := s.holder("poller").name; name != "r1" {
			t.Errorf("%s has the loop", name)
		}
	})
}

// saveTwice changes the checkpoint twice without any progress.
func saveTwice(ctx context.Context, run *jobs.Run) error {
	return errors.Join(run.Checkpoint(ctx, fmt.Append(nil, "fetching since ", time.Now())), run.Checkpoint(ctx, []byte("uploading")))
}

func TestLoop_GivesWayAlthoughItsCheckpointChanges(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, replica string) {
			r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
				if replica != "r0" {
					return runUntilCanceled(ctx, run)
				}
				return errors.Join(saveTwice(ctx, run), errRefused)
			})
		})
		sleepUntil(time.Minute)
		if st := s.status("poller"); st.Current == nil || st.Current.Replica != "r1" {
			t.Errorf("%s has the loop after %d failures", st.Holder, st.Counts.Failed)
		}
	})
}

func TestLoop_BacksOffAfterAPermanentError(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		var calls atomic.Int64
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
				calls.Add(1)
				return jobs.Permanent(errors.Join(saveTwice(ctx, run), errRefused))
			})
		})
		sleepUntil(20 * time.Minute)
		if n := calls.Load(); n > 60 {
			t.Errorf("got %d calls", n)
		}
	})
}

// What the loop calls is down, so no replica is healthy.
func TestLoop_BacksOffAlthoughItsCheckpointChanges(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		var calls atomic.Int64
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
				calls.Add(1)
				return errors.Join(saveTwice(ctx, run), errRefused)
			})
		})
		sleepUntil(time.Hour)
		if n := calls.Load(); n > 250 {
			t.Errorf("got %d calls in an hour", n)
		}
	})
}
