package jobs_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// endlessRun is a Restartable job whose runs last until they are canceled.
type endlessRun struct {
	t                *testing.T
	running, attempt atomic.Int64
}

func (e *endlessRun) register(r *jobs.Runner, _ string) {
	r.Cron("hourly", "@hourly", func(ctx context.Context, run *jobs.Run) error {
		if e.running.Add(1) > 1 {
			e.t.Errorf("attempt %d runs beside its predecessor", run.Attempt)
		}
		defer e.running.Add(-1)
		e.attempt.Store(int64(run.Attempt))
		return runUntilCanceled(ctx, run)
	}, jobs.Options{Restartable: true})
}

// awaitAttempt returns how long it has waited for the start of that attempt.
func (e *endlessRun) awaitAttempt(attempt int64) time.Duration {
	began := time.Now()
	for e.attempt.Load() < attempt {
		if time.Since(began) > 2*time.Hour {
			e.t.Fatalf("attempt %d has not started", attempt)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(began)
}

// The wait for a dead holder's lease is part of the backoff, so the second attempt does not wait for both.
func TestCron_BackoffCountsFromTheCrash(t *testing.T) {
	for _, age := range []time.Duration{0, 62 * time.Second} {
		t.Run(age.String(), func(t *testing.T) {
			withAndWithoutWatch(t, func(t *testing.T, s *service) {
				e := &endlessRun{t: t}
				s.startReplicas(3, e.register)
				e.awaitAttempt(1)
				time.Sleep(age)
				go s.holder("hourly").kill()
				if took := e.awaitAttempt(2); took < 10*time.Second || took > 20*time.Second {
					t.Errorf("the second attempt started %v after the crash, want between the backoff of 10 s and 20 s", took)
				}
			})
		})
	}
}

// A live holder learns of a broken lease at its next renewal. No TTL has passed, so the backoff must not count one. A replica
// that has never seen the lease held still waits for that renewal.
func TestCron_BackoffCountsFromABreak(t *testing.T) {
	for _, c := range []struct {
		name          string
		age           time.Duration // of the run; the holder has then just renewed its lease
		before, after int           // the replicas that start before and after the break
		least         time.Duration
	}{
		{"in a long run", 62 * time.Second, 3, 0, 10 * time.Second},
		{"at the start of a run", 0, 3, 0, 9 * time.Second},
		{"before a replica starts", 62 * time.Second, 1, 1, 5 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			withAndWithoutWatch(t, func(t *testing.T, s *service) {
				e := &endlessRun{t: t}
				s.startReplicas(c.before, e.register)
				e.awaitAttempt(1)
				time.Sleep(c.age)
				_, err := s.store.Break(t.Context(), "hourly")
				s.must(err)
				broken := time.Now()
				s.startReplicas(c.after, e.register)
				e.awaitAttempt(2)
				if took := time.Since(broken); took < c.least {
					t.Errorf("the second attempt started %v after the break, want at least %v", took, c.least)
				}
			})
		})
	}
}
