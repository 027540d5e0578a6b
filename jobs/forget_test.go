package jobs_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// refusesPut is a store that fails the writes to one lease.
type refusesPut struct {
	jobs.Store
	name string
	err  error
}

func (s refusesPut) Put(ctx context.Context, g lease.Grant, data []byte) error {
	if g.Name == s.name {
		return s.err
	}
	return s.Store.Put(ctx, g, data)
}

// ErrUnavailable promises that nothing was executed, so the error may match it only before the first deletion.
func TestForget_ThatFailsHalfwayHasAnUnknownOutcome(t *testing.T) {
	for _, c := range []struct {
		failsAt                   string
		cause                     error
		wantUnknown, matchesCause bool
	}{
		{"events/shard/0", lease.ErrUnavailable, false, true},
		{"events/shard/2", lease.ErrUnavailable, true, false},
		{"events", &lease.FullError{}, true, true},
		{"events/shard/2", lease.ErrHeld, true, true},
		{"events/shard/2", context.Canceled, true, true},
	} {
		withService(t, func(t *testing.T, s *service) {
			s.startReplicas(1, func(r *jobs.Runner, _ string) {
				r.Shards("events", 3, func(ctx context.Context, run *jobs.Run) error {
					s.must(run.Checkpoint(ctx, []byte("offset")))
					return runUntilCanceled(ctx, run)
				})
			})
			time.Sleep(time.Minute)
			s.stopAll()
			err := jobs.Forget(t.Context(), refusesPut{s.store, c.failsAt, c.cause}, "events")
			unknown, unavailable := errors.Is(err, lease.ErrUnknownOutcome), errors.Is(err, lease.ErrUnavailable)
			if unknown != c.wantUnknown || unavailable == unknown || errors.Is(err, c.cause) != c.matchesCause {
				t.Errorf("%+v: got %v, which matches ErrUnknownOutcome: %t, and ErrUnavailable: %t", c, err, unknown, unavailable)
			}
			s.must(jobs.Forget(t.Context(), s.store, "events"))
			if left, err := s.store.List(t.Context(), ""); err != nil || len(left) > 0 {
				t.Errorf("%+v: the second call left %v, %v", c, left, err)
			}
		})
	}
}

// A stopping replica holds the lease JOB/.end beside the job's own. It is no job, and it does not outlast the run.
func TestForget_WhileARunOutlastsAShutdown(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("report", "@hourly", runUntilCanceled) })
		sleepUntil(61 * time.Minute)
		ending, err := s.store.Acquire(t.Context(), "report"+leasename.EndingSuffix, "r0", time.Hour)
		s.must(err)
		wantJobs := func(want int) {
			t.Helper()
			if all, err := jobs.List(t.Context(), s.store, ""); err != nil || len(all) != want {
				t.Errorf("got the jobs %+v and the error %v, want %d", all, err, want)
			}
		}
		wantJobs(1)
		if err := jobs.Forget(t.Context(), s.store, "report"); !errors.Is(err, lease.ErrHeld) {
			t.Errorf("Forget of the job: %v", err)
		}
		if err := jobs.Forget(t.Context(), s.store, ending.Name); !errors.Is(err, lease.ErrNotFound) {
			t.Errorf("Forget of %s: %v", ending.Name, err)
		}

		s.stopAll() // the lease stays, as if its replica had been killed before the release
		s.must(jobs.Forget(t.Context(), s.store, "report"))
		wantJobs(0)
		time.Sleep(2 * time.Hour)
		if left, err := s.store.List(t.Context(), ""); err != nil || len(left) > 0 {
			t.Errorf("the job has left %v, %v", left, err)
		}
	})
}
