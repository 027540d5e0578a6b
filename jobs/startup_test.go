package jobs_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

func isReady(r *replica) bool {
	select {
	case <-r.runner.Ready():
		return true
	default:
		return false
	}
}

func TestStartup_RunsOncePerVersionBeforeOtherJobs(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		release := func(version string) func(*jobs.Runner, string) {
			return func(r *jobs.Runner, _ string) {
				r.Loop("poller", func(ctx context.Context, run *jobs.Run) error {
					s.recordEvent("poll")
					return runUntilCanceled(ctx, run)
				})
				r.Startup("migrate", version, func(ctx context.Context, run *jobs.Run) error {
					time.Sleep(time.Minute)
					s.recordEvent("%s from %q", version, run.LastCheckpoint())
					return run.Checkpoint(ctx, []byte(version))
				})
			}
		}
		s.startReplicas(3, release("v7"))
		if isReady(s.replicas[1]) {
			t.Error("a replica is ready during the migration")
		}
		time.Sleep(2 * time.Minute)
		s.wantEvents(`v7 from ""`, "poll")

		s.startReplicas(2, release("v8"))
		s.startReplicas(1, release("v7"))
		if !isReady(s.replicas[5]) || isReady(s.replicas[4]) {
			t.Error("an old replica must be ready at once, and a new one must wait")
		}
		time.Sleep(2 * time.Minute)
		s.startReplicas(1, release("v7"))
		s.wantEvents(`v8 from ""`)
		s.wantStatus("migrate", "done {2 0 0 0 0}")
		for _, r := range s.replicas {
			if !isReady(r) {
				t.Errorf("%s is not ready", r.name)
			}
		}
	})
}

func TestStartup_AttemptsAreCountedAcrossReplicas(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		register := func(r *jobs.Runner, _ string) {
			r.Startup("migrate", "v7", func(_ context.Context, run *jobs.Run) error {
				s.recordEvent("%d", run.Attempt)
				if run.Attempt < 5 {
					return errors.New("table is locked")
				}
				return nil
			}, jobs.Options{Attempts: 3})
		}
		s.startReplicas(3, register)
		for _, r := range s.replicas {
			<-r.done
			if r.err == nil || !strings.Contains(r.err.Error(), "attempt 3 did not succeed: table is locked") || isReady(r) {
				t.Errorf("Run: %v; ready: %t", r.err, isReady(r))
			}
		}
		s.wantEvents("1", "2", "3")
		s.wantStatus("migrate", "failed {0 3 0 0 0}")

		s.startReplicas(1, register)
		<-s.replicas[3].runner.Ready()
		s.wantEvents("4", "5")
	})
}
