package jobs_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// Another replica has died while it wrote the job's record.
func TestShards_RestartWhileTheRecordIsLocked(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		var started, failed atomic.Uint64
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Shards("feed", 1, func(ctx context.Context, run *jobs.Run) error {
				started.Add(1)
				if err := workFor(5*time.Second)(ctx, run); err != nil {
					return err
				}
				failed.Add(1)
				return errors.New("the connection was reset")
			}, jobs.Options{Attempts: 100, MaxBackoff: time.Second})
		})
		for started.Load() == 0 {
			time.Sleep(time.Second)
		}
		_, err := s.store.Acquire(t.Context(), "feed/.job", "dead", 30*time.Second)
		s.must(err)
		time.Sleep(29 * time.Second)
		if n := started.Load(); n < 4 {
			t.Errorf("the shard was started %d times, want 4", n)
		}
		time.Sleep(10 * time.Second)
		s.stopAll()
		if recorded := s.status("feed").Counts.Failed; recorded != failed.Load() {
			t.Errorf("%d of %d failures were recorded", recorded, failed.Load())
		}
	})
}

// Otherwise the calls of a hook that hangs would pile up.
func TestShards_WaitForTheirHook(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		var calls atomic.Int64
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Shards("feed", 1, workFor(time.Second))
			r.OnResult(func(string, string, jobs.Result, error) {
				calls.Add(1)
				time.Sleep(time.Hour)
			})
		})
		sleepUntil(10 * time.Minute)
		if n := calls.Load(); n != 1 {
			t.Errorf("%d calls of the hook are in progress", n)
		}
	})
}

func TestShards_LogThatTheyStartDuringAPause(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		register := func(r *jobs.Runner, _ string) { r.Shards("feed", 1, runUntilCanceled) }
		s.startReplicas(1, register)
		s.stopAll()
		s.wantLogLines(0, "the job is paused")
		s.must(jobs.Pause(t.Context(), s.store, "feed", 0))
		s.startReplicas(1, register)
		s.wantLogLines(1, "the job is paused")
	})
}
