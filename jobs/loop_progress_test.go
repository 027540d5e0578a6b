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

// One batch in a hundred fails, at ten batches a second. One Backoff for each error costs a tenth of the time.
func TestShards_ProgressKeepsRestartingTheBackoff(t *testing.T) {
	const batchTime, span = 100 * time.Millisecond, 15 * time.Minute
	for _, c := range []struct {
		name           string
		outage, before time.Duration
	}{
		{"after a quarter of an hour", 0, span},
		{"after an outage of 20 s", 20 * time.Second, 2 * time.Minute},
	} {
		t.Run(c.name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				var sent atomic.Int64
				dice, began := rand.New(rand.NewPCG(1, 2)), time.Now()
				s.startReplicas(2, func(r *jobs.Runner, _ string) {
					r.Shards("relay", 1, func(ctx context.Context, run *jobs.Run) error {
						for workFor(batchTime)(ctx, run) == nil && dice.IntN(100) > 0 && time.Since(began) > c.outage {
							if err := run.Checkpoint(ctx, fmt.Append(nil, sent.Add(1))); err != nil {
								return err
							}
						}
						return errRefused
					})
				})
				sleepUntil(c.before)
				first := sent.Load()
				sleepUntil(c.before + span)
				idle := 100 - 100*(sent.Load()-first)/int64(span/batchTime)
				t.Logf("the shard was idle for %d %% of the time", idle)
				if idle > 15 {
					t.Fail()
				}
			})
		})
	}
}

// Each run saves some checkpoints, and fails. It makes progress only if it lasts and gets further than its predecessor.
func TestLoop_BacksOffUnlessItsRunsMakeProgress(t *testing.T) {
	for _, c := range []struct {
		name        string
		batches     int
		batchTime   time.Duration
		continues   bool  // it saves values that no earlier run has saved
		least, most int64 // runs in 20 minutes
	}{
		{"every sixth slow batch fails", 5, 5 * time.Second, true, 42, 48},
		{"it fails at once, and its checkpoint has a time", 2, 0, true, 1, 90},
		{"a sweep always fails after page 12", 12, 0, false, 1, 90},
		{"a slow sweep does", 12, 100 * time.Millisecond, false, 1, 90},
	} {
		t.Run(c.name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				var runs, cursor atomic.Int64
				s.startReplicas(2, func(r *jobs.Runner, _ string) {
					r.Loop("sweep", func(ctx context.Context, run *jobs.Run) error {
						runs.Add(1)
						if !c.continues {
							cursor.Store(0)
						}
						for range c.batches {
							if err := errors.Join(workFor(c.batchTime)(ctx, run), run.Checkpoint(ctx, fmt.Append(nil, cursor.Add(1)))); err != nil {
								return err
							}
						}
						return errRefused
					})
				})
				sleepUntil(20 * time.Minute)
				if n := runs.Load(); n < c.least || n > c.most {
					t.Errorf("got %d runs, want %d to %d", n, c.least, c.most)
				}
			})
		})
	}
}
