package jobs_test

import (
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

func TestConfig_RoundsUpAComputedTTL(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.config.TTL = 10 * time.Second / 3
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("tick", "@hourly", s.recordScheduledTime) })
		time.Sleep(time.Hour)
		if runs := s.takeEvents(); len(runs) != 1 {
			t.Errorf("the runs are %q, want one", runs)
		}
		stored, err := s.store.Get(t.Context(), "tick"+jobrecord.Suffix)
		s.must(err)
		record, err := jobrecord.Decode(stored.Data)
		s.must(err)
		if want := 3334 * time.Millisecond; record.TTL() != want {
			t.Errorf("the record has the TTL %v, want %v", record.TTL(), want)
		}
	})
}
