package jobs_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func TestPause_StopsLoopsAndShardsAcrossRestarts(t *testing.T) {
	for _, kind := range []string{"loop", "shards"} {
		withAndWithoutWatch(t, func(t *testing.T, s *service) {
			register := func(r *jobs.Runner, _ string) {
				registerByKind[kind](r, func(ctx context.Context, _ *jobs.Run) error {
					s.recordEvent("started")
					<-ctx.Done()
					s.recordEvent("%v", context.Cause(ctx))
					return nil
				})
			}
			s.startReplicas(3, register)
			time.Sleep(time.Minute)
			s.must(jobs.Pause(t.Context(), s.store, "job", 0))
			time.Sleep(3 * time.Second)
			s.wantEvents("started", "the job was paused")
			s.stopAll()
			s.startReplicas(3, register)
			time.Sleep(10 * time.Minute)
			s.wantEvents()
			if status := s.status("job"); status.State != "paused" || status.Holder != "" || status.ShardsHeld != 0 {
				t.Errorf("%s: %+v", kind, status)
			}

			s.must(jobs.Resume(t.Context(), s.store, "job"))
			time.Sleep(time.Minute)
			s.must(jobs.Pause(t.Context(), s.store, "job", 10*time.Minute))
			time.Sleep(9 * time.Minute)
			s.wantEvents("started", "the job was paused")
			time.Sleep(2 * time.Minute)
			s.wantEvents("started")
		})
	}
}

func TestPause_SkipsTimesButAllowsATrigger(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		register := func(r *jobs.Runner, _ string) { r.Cron("hourly", "@hourly", s.recordScheduledTime) }
		s.startReplicas(2, register)
		s.must(jobs.Pause(t.Context(), s.store, "hourly", 0))
		time.Sleep(150 * time.Minute)
		s.must(jobs.Trigger(t.Context(), s.store, "hourly"))
		time.Sleep(time.Minute)
		s.wantEvents("02:30")
		status := s.wantStatus("hourly", "paused {1 0 0 0 2}")
		if len(status.Recent) != 2 || !status.Recent[0].Manual || status.Recent[1].Error != "the job was paused" {
			t.Errorf("recent runs: %+v", status.Recent)
		}

		// The pause ends while no replica is running. The scheduled times during the pause must still be skipped, not
		// run late.
		s.stopAll()
		time.Sleep(2 * time.Hour)
		s.must(jobs.Resume(t.Context(), s.store, "hourly"))
		s.startReplicas(2, register)
		time.Sleep(time.Hour)
		s.wantEvents("05:00")
		s.wantStatus("hourly", "idle {2 0 0 0 4}")
	})
}

func TestForget_DeletesEverythingOfAStoppedJob(t *testing.T) {
	for kind, register := range registerByKind {
		withService(t, func(t *testing.T, s *service) {
			s.startReplicas(1, func(r *jobs.Runner, _ string) {
				register(r, func(ctx context.Context, run *jobs.Run) error {
					s.must(run.Checkpoint(ctx, []byte("row 17")))
					return runUntilCanceled(ctx, run)
				})
			})
			time.Sleep(time.Minute)
			if err := jobs.Forget(t.Context(), s.store, "job"); !errors.Is(err, lease.ErrHeld) {
				t.Errorf("%s: Forget of a running job: %v", kind, err)
			}
			s.stopAll()
			s.must(jobs.Forget(t.Context(), s.store, "job"))
			if left, err := s.store.List(t.Context(), ""); err != nil || len(left) > 0 {
				t.Errorf("%s: Forget left %v, %v", kind, left, err)
			}
		})
	}
}

func TestForget_RunnerRegistersTheJobAgain(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, _ string) { r.Cron("hourly", "@hourly", s.recordScheduledTime) })
		time.Sleep(90 * time.Minute)
		s.must(jobs.Forget(t.Context(), s.store, "hourly"))
		time.Sleep(time.Hour)
		s.wantEvents("01:00", "02:00")
		s.wantStatus("hourly", "idle {1 0 0 0 0}")
	})
}

func TestOperate_RejectsMistakes(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Loop("poller", runUntilCanceled) })
		ctx := t.Context()
		_, getErr := jobs.Get(ctx, s.store, "poll")
		_, urlErr := jobs.HolderURL(ctx, s.store, "poll")
		for i, err := range []error{getErr, urlErr, jobs.Pause(ctx, s.store, "poll", 0), jobs.Resume(ctx, s.store, "poll"),
			jobs.Trigger(ctx, s.store, "poll"), jobs.Forget(ctx, s.store, "poll")} {
			if !errors.Is(err, lease.ErrNotFound) {
				t.Errorf("call %d for an unknown job: %v", i, err)
			}
		}
		for i, err := range []error{jobs.Pause(ctx, s.store, "poller", -1), jobs.Trigger(ctx, s.store, "poller"), jobs.Resume(ctx, s.store, "")} {
			if !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("invalid call %d: %v", i, err)
			}
		}
		if all, err := jobs.List(ctx, s.store, ""); err != nil || len(all) != 1 || all[0].State != "running" || all[0].Triggered {
			t.Errorf("List: %+v, %v", all, err)
		}
	})
}

func TestRecord_OfANewerVersionIsLeftAlone(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.must(lease.Run(t.Context(), s.store, lease.Job{Name: "hourly/.job"}, func(ctx context.Context, g lease.Grant) error {
			return s.store.Put(ctx, g, []byte(`{"format":2,"kind":"cron"}`))
		}))
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("hourly", "@hourly", s.recordScheduledTime) })
		time.Sleep(90 * time.Minute)
		s.wantStatus("hourly", "unreadable {0 0 0 0 0}")
		s.wantLog("upgrade raftlease")
		s.must(jobs.Forget(t.Context(), s.store, "hourly"))
		time.Sleep(time.Hour)
		s.wantEvents("02:00")
	})
}
