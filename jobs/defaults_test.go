package jobs_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// The tests of this file are the plainest programs, with no option set.

func TestDefaults_ALoopAndItsLockStopBeforeTheSuccessorStarts(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, replica string) {
			r.Loop("poller", func(ctx context.Context, _ *jobs.Run) error {
				h, err := lease.Lock(ctx, s.store, lease.Job{Name: "import/" + replica})
				if err != nil {
					return err
				}
				defer h.Unlock()
				s.recordEvent("start")
				select {
				case <-h.Context().Done():
				case <-time.After(10 * time.Minute):
				}
				time.Sleep(time.Second)
				s.recordEvent("stop")
				return nil
			})
		})
		s.holder("poller").disconnected.Store(true)
		time.Sleep(time.Minute)
		s.wantEvents("start", "stop", "start")
	})
}

// A mail takes two seconds to send, through a library that has no context.
func TestDefaults_AShortRunFinishesInADeployment(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			r.Cron("mail", "30 2 * * *", func(ctx context.Context, run *jobs.Run) error {
				time.Sleep(2 * time.Second)
				return s.recordScheduledTime(ctx, run)
			})
		})
		sleepUntil(2*time.Hour + 30*time.Minute + time.Second)
		s.holder("mail").stop()
		time.Sleep(time.Hour)
		s.wantEvents("02:30")
		s.wantStatus("mail", "idle {1 0 0 0 0}")
	})
}

// A service may close its database soon after SIGTERM. With time to finish, the report would fail on that instead of moving.
func TestDefaults_ARestartableRunIsInterruptedAtOnce(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			r.Cron("report", "30 2 * * *", workFor(10*time.Minute), jobs.Options{Restartable: true})
		})
		sleepUntil(2*time.Hour + 31*time.Minute)
		began := time.Now()
		if s.holder("report").stop(); time.Since(began) >= 100*time.Millisecond {
			t.Errorf("the stop took %v", time.Since(began))
		}
		time.Sleep(time.Hour)
		s.wantStatus("report", "idle {1 0 1 0 0}")
	})
}

// A function that abandons a batch because its context has ended relies on the failure of Checkpoint.
func TestDefaults_AnAbandonedBatchIsNotSaved(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		var consumed [1000]atomic.Bool
		s.startReplicas(2, func(r *jobs.Runner, _ string) {
			r.Loop("events", func(ctx context.Context, run *jobs.Run) error {
				for {
					offset, _ := strconv.Atoi(string(run.LastCheckpoint()))
					for i := offset; i < offset+10 && workFor(100*time.Millisecond)(ctx, run) == nil; i++ {
						consumed[i].Store(true)
					}
					if err := run.Checkpoint(ctx, []byte(strconv.Itoa(offset+10))); err != nil {
						return err
					}
				}
			})
		})
		sleepUntil(5550 * time.Millisecond)
		s.holder("events").stop()
		time.Sleep(10 * time.Second)
		for i := range 80 {
			if !consumed[i].Load() {
				t.Errorf("event %d was never consumed", i)
			}
		}
	})
}

func TestDefaults_OnlyTheLogHasTheKeyInAURL(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Cron("rates", "@hourly", func(context.Context, *jobs.Run) error {
				return errors.New(`Get "https://api.example/v1?key=SECRET": connection refused`)
			})
		})
		time.Sleep(time.Hour)
		leases, err := s.store.List(t.Context(), "")
		s.must(err)
		for _, l := range leases {
			if strings.Contains(string(l.Data), "SECRET") {
				t.Errorf("the lease %q has the key", l.Name)
			}
		}
		if got, want := s.status("rates").LastFailure.Error, `Get "https://api.example/…": connection refused`; got != want {
			t.Errorf("the stored error is %q, want %q", got, want)
		}
		s.wantLog("v1?key=SECRET")
	})
}

func TestDefaults_OnlyAMisleadingScheduleIsRefused(t *testing.T) {
	validate := func(expression string) error {
		r := jobs.New(nil, jobs.Config{})
		r.Cron("job", expression, runUntilCanceled)
		return r.Validate()
	}
	for _, expression := range []string{"@every 1M", "*/90 * * * *", "0 8 1-7 * SAT", "0 0 9 ? * 6", "0 0 * * MON/2", "*-5 * * * *"} {
		if err := validate(expression); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("%q: %v, want lease.ErrInvalid", expression, err)
		}
	}
	for _, expression := range []string{
		"0 9 * * 1-5", "0 0 9 * * 1-5", "0 0 9 ? * MON-FRI", "0 0 9 1 * ?", "0 0 9 ? * FRI#3", "0 0 9 ? * 0", "0 0 * * MON-FRI/2", "0 0 * * */2",
		"30 4 1,15 * 5", "*/60 * * * *", "0 */24 * * *", "0 0 */3 * *", "0 0 1 JAN/3 *", "@every 1m", "@every 1H30M", "@every 90m", "@every 500MS1S",
	} {
		if err := validate(expression); err != nil {
			t.Error(err)
		}
	}
}
