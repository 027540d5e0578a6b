package jobs_test

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

func TestRunner_LogsALongWaitForAnotherWriter(t *testing.T) {
	for held, wantLines := range map[time.Duration]int{15 * time.Second: 0, 10 * time.Minute: 1} {
		withService(t, func(t *testing.T, s *service) {
			_, err := s.store.Acquire(t.Context(), "poller/.job", "frozen", held)
			s.must(err)
			s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Loop("poller", runUntilCanceled) })
			time.Sleep(held + time.Minute)
			s.wantLogLines(wantLines, `holds the lease of the job's record, waiting" job=poller lease=poller/.job`)
			s.wantStatus("poller", "running {0 0 0 0 0}")
		})
	}
}

// After a rollback, the replica can read the record but not write it. Its own job is not due, so nothing else fails.
func TestRollback_LogsWhyTheRecordIsNotRestored(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		for _, expression := range []string{"0 2 * * *", "0 3 * * *"} {
			s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("report", expression, s.recordScheduledTime) })
		}
		s.replicas[1].stop()
		s.replicas[0].disconnected.Store(true)
		time.Sleep(time.Hour)
		s.wantLogLines(1, "which describes another release")
	})
}

func TestRemove_LogsWhyTheRecordIsNotDeleted(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("report", "@daily", s.recordScheduledTime) })
		s.must(s.replicas[0].runner.Remove(t.Context(), "report"))
		s.replicas[0].disconnected.Store(true)
		time.Sleep(100 * time.Minute) // the first attempt fails
		s.wantNoWarnings()
		time.Sleep(3 * time.Hour)
		s.wantLogLines(1, "cannot delete the records of removed jobs")
	})
}
