package jobs_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// failingReads makes Get return an error, while one is stored, for the names with a prefix.
type failingReads struct {
	jobs.Store
	prefix string
	err    *atomic.Pointer[error]
}

func (s failingReads) Get(ctx context.Context, name string) (lease.Record, error) {
	if err := s.err.Load(); err != nil && strings.HasPrefix(name, s.prefix) {
		return lease.Record{}, *err
	}
	return s.Store.Get(ctx, name)
}

// failReadsFor makes the replicas that start from now on poll. It returns a function that fails their reads for some time.
func (s *service) failReadsFor(prefix string) func(time.Duration, error) {
	var current atomic.Pointer[error]
	s.withoutWatch = true
	s.wrap = func(store jobs.Store) jobs.Store { return failingReads{store, prefix, &current} }
	return func(d time.Duration, err error) {
		current.Store(&err)
		time.Sleep(d)
		current.Store(nil)
	}
}

// A poll that fails must not look like a deleted record, which would end a pause or register the job again.
func TestPoll_AnErrorChangesNoJob(t *testing.T) {
	for _, cause := range []error{&lease.DeniedError{}, lease.ErrUnavailable} {
		withService(t, func(t *testing.T, s *service) {
			failReads := s.failReadsFor("")
			s.startReplicas(1, func(r *jobs.Runner, _ string) {
				r.Loop("paused", runUntilCanceled)
				r.Loop("running", runUntilCanceled)
				r.Cron("idle", "@daily", s.recordScheduledTime)
			})
			s.must(jobs.Pause(t.Context(), s.store, "paused", 0))
			time.Sleep(10 * time.Second)
			failReads(time.Minute, cause)
			s.wantLogLines(0, "cannot read or write the job's record")
			time.Sleep(10 * time.Second)
			s.wantStatus("paused", "paused {0 0 1 0 0}")
			s.wantStatus("running", "running {0 0 0 0 0}")
			s.wantStatus("idle", "idle {0 0 0 0 0}")
			s.wantEvents()
		})
	}
}

func TestPoll_ADeniedJobHidesNoPauseOfAnother(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		failReads := s.failReadsFor("audit")
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Cron("audit", "@daily", s.recordScheduledTime)
			r.Loop("poller", runUntilCanceled)
		})
		s.must(jobs.Pause(t.Context(), s.store, "poller", 0))
		failReads(time.Minute, &lease.DeniedError{})
		s.wantStatus("poller", "paused {0 0 1 0 0}")
	})
}

// A loop that keeps its lease makes no other call that could report the error.
func TestPoll_LogsEachLastingOutageOnce(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		failReads := s.failReadsFor("")
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Loop("poller", runUntilCanceled) })
		for range 3 {
			failReads(20*time.Second, lease.ErrUnavailable)
			time.Sleep(5 * time.Second)
		}
		s.wantNoWarnings()
		for i := range 2 {
			failReads(10*time.Minute, lease.ErrUnavailable)
			time.Sleep(5 * time.Second)
			s.wantLogLines(i+1, "cannot poll the records of jobs")
		}
		s.wantLog(lease.ErrUnavailable.Error())
	})
}
