package jobs_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// G11: a restart continues from its own checkpoint, although a trigger waits, even during a pause.
func TestRestart_KeepsItsCheckpointAndItsPlace(t *testing.T) {
	for _, paused := range []bool{false, true} {
		withAndWithoutWatch(t, func(t *testing.T, s *service) {
			s.startReplicas(2, func(r *jobs.Runner, _ string) {
				r.Cron("bill", "@hourly", func(ctx context.Context, run *jobs.Run) error {
					at := run.ScheduledAt.Format("15:04")
					s.recordEvent("%s from %q", at, run.LastCheckpoint())
					s.must(run.Checkpoint(ctx, []byte(at)))
					return workFor(3*time.Minute)(ctx, run)
				}, jobs.Options{Restartable: true, CatchUp: time.Minute})
			})
			sleepUntil(62 * time.Minute)
			s.must(jobs.Trigger(t.Context(), s.store, "bill"))
			if paused {
				s.must(jobs.Pause(t.Context(), s.store, "bill", 10*time.Minute))
			}
			s.holder("bill").stop()
			time.Sleep(20 * time.Minute)
			s.wantEvents(`01:00 from ""`, `01:00 from "01:00"`, `01:02 from "01:00"`)
		})
	}
}

// startTenants starts replicas with jobs that take ten seconds, and that fail at once on the first replicas.
func (s *service) startTenants(replicas, broken, tenants, attempts int) (succeeded, failed *atomic.Int64) {
	succeeded, failed = new(atomic.Int64), new(atomic.Int64)
	s.startReplicas(replicas, func(r *jobs.Runner, _ string) {
		isBroken := len(s.replicas) < broken
		for i := range tenants {
			r.Cron(fmt.Sprint("tenant/", i), "1 0 * * *", func(ctx context.Context, run *jobs.Run) error {
				if isBroken {
					failed.Add(1)
					return fail(ctx, run)
				}
				defer succeeded.Add(1)
				return workFor(10*time.Second)(ctx, run)
			}, jobs.Options{Attempts: attempts})
		}
	})
	return succeeded, failed
}

func TestMaxRuns_ABrokenReplicaLeavesAttemptsToTheOthers(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs 100 jobs on three replicas")
	}
	for _, c := range []struct{ maxRuns, attempts, want int }{{0, 2, 100}, {8, 3, 100}, {2, 3, 100}, {2, 1, 90}} {
		withAndWithoutWatch(t, func(t *testing.T, s *service) {
			s.config.MaxRuns = c.maxRuns
			succeeded, _ := s.startTenants(3, 1, 100, c.attempts)
			time.Sleep(6 * time.Minute)
			if n := int(succeeded.Load()); n < c.want {
				t.Errorf("%+v: %d jobs succeeded", c, n)
			}
		})
	}
}

func TestMaxRuns_ReplicasThatAllFailRetryPromptly(t *testing.T) {
	for _, replicas := range []int{1, 3} {
		withAndWithoutWatch(t, func(t *testing.T, s *service) {
			s.config.MaxRuns = 2
			_, failed := s.startTenants(replicas, replicas, 10, 3)
			sleepUntil(time.Minute + 12*time.Second)
			if n := failed.Load(); n != 30 {
				t.Errorf("%d replicas made %d attempts, want 30", replicas, n)
			}
		})
	}
}

type slowRelease struct{ jobs.Store }

func (s slowRelease) Release(ctx context.Context, g lease.Grant) error {
	time.Sleep(20 * time.Millisecond)
	return s.Store.Release(ctx, g)
}

// The others see the failure before the lease is free.
func TestTimeout_AHangingReplicaLeavesTimesToTheOthers(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		release := func(f func(context.Context, *jobs.Run) error) func(*jobs.Runner, string) {
			return func(r *jobs.Runner, _ string) { r.Cron("sync", "@every 2s", f, jobs.Options{Timeout: 5 * time.Second}) }
		}
		s.wrap = func(store jobs.Store) jobs.Store { return slowRelease{store} }
		s.startReplicas(1, release(runUntilCanceled))
		time.Sleep(2 * time.Second)
		s.startReplicas(2, release(workFor(0)))
		time.Sleep(time.Minute)
		if n := s.status("sync").Counts; n.Failed != 1 || n.Succeeded < 27 {
			t.Errorf("%+v", n)
		}
	})
}

// The function returns within its lease, while the store accepts no writes.
func TestOutage_ALivingHolderStoresItsOutcome(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startReplicas(3, func(r *jobs.Runner, _ string) {
			r.Cron("report", "@every 2m", workFor(3*time.Second), jobs.Options{Attempts: 3})
		})
		for i := range time.Duration(30) {
			sleepUntil((i+1)*2*time.Minute + 2*time.Second)
			for _, down := range []bool{true, false} {
				for _, r := range s.replicas {
					r.disconnected.Store(down)
				}
				time.Sleep(12*time.Second + i*637*time.Millisecond)
			}
		}
		s.wantStatus("report", "idle {30 0 0 0 0}")
	})
}

// The holder reaches the store later than the others, as when its call hangs on a connection from before the outage.
func TestOutage_TheOthersWaitForAHolderThatReturnsLast(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startReplicas(3, func(r *jobs.Runner, _ string) {
			r.Cron("report", "0 1 * * *", workFor(10*time.Second), jobs.Options{Attempts: 3})
		})
		sleepUntil(time.Hour + 7*time.Second)
		holder := s.holder("report")
		for _, r := range s.replicas {
			r.disconnected.Store(true)
		}
		time.Sleep(time.Minute)
		for _, r := range s.replicas {
			r.disconnected.Store(r == holder)
		}
		time.Sleep(8 * time.Second)
		holder.disconnected.Store(false)
		time.Sleep(time.Minute)
		s.wantStatus("report", "idle {1 0 0 0 0}")
	})
}

// G10: a time that waits for its jitter runs, although the schedule changes.
func TestJitter_ATimeOutlastsItsSchedule(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		for _, expression := range []string{"0 1 * * *", "0 23 * * *"} {
			s.stopAll()
			s.startReplicas(1, func(r *jobs.Runner, _ string) {
				r.Cron("report", expression, s.recordScheduledTime, jobs.Options{Jitter: time.Hour})
			})
			sleepUntil(time.Hour + time.Second)
		}
		s.wantEvents()
		time.Sleep(time.Hour)
		s.wantEvents("01:00")
	})
}

// CatchUp counts from the crash, however long the run had taken and whenever a replica notices.
func TestCatchUp_LimitsAnAttemptAfterACrash(t *testing.T) {
	for outage, want := range map[time.Duration]string{9 * time.Minute: "running {0 0 0 1 0}", 15 * time.Minute: "failed {0 0 0 1 0}"} {
		withService(t, func(t *testing.T, s *service) {
			release := func(r *jobs.Runner, _ string) {
				r.Cron("vacuum", "0 1 * * *", runUntilCanceled, jobs.Options{Attempts: 3, CatchUp: 10 * time.Minute})
			}
			s.startReplicas(1, release)
			sleepUntil(2 * time.Hour)
			s.replicas[0].kill()
			time.Sleep(outage)
			s.startReplicas(1, release)
			time.Sleep(10 * time.Second)
			s.wantStatus("vacuum", want)
		})
	}
}

func TestCancel_OfAStartupTaskOutlastsACrash(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(2, func(r *jobs.Runner, _ string) { r.Startup("migrate", "v8", runUntilCanceled) })
		s.replicas[0].kill()
		s.must(jobs.Cancel(t.Context(), s.store, "migrate"))
		time.Sleep(time.Minute)
		s.wantStatus("migrate", "failed {0 0 0 1 0}")
		s.stopAll()
		if err := s.replicas[1].err; err == nil || !strings.Contains(err.Error(), "an operator canceled the run") {
			t.Errorf("Run: %v", err)
		}
	})
}

// blockedHandler writes nothing until its channel is closed.
type blockedHandler struct {
	slog.Handler
	unblocked chan struct{}
}

func (h blockedHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

func (h blockedHandler) Handle(ctx context.Context, line slog.Record) error {
	<-h.unblocked
	return h.Handler.Handle(ctx, line)
}

func TestLogger_ThatBlocksHoldsNoJob(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		log := blockedHandler{slog.NewTextHandler(s, nil), make(chan struct{})}
		r := jobs.New(s.store, jobs.Config{Logger: slog.New(log)})
		r.Cron("sync", "* * * * *", runUntilCanceled, jobs.Options{Timeout: time.Second})
		defer runInBackground(r)()
		sleepUntil(3*time.Minute + 30*time.Second)
		if holder := s.wantStatus("sync", "failed {0 3 0 0 0}").Holder; holder != "" {
			t.Errorf("%s still holds the job", holder)
		}
		close(log.unblocked)
		time.Sleep(time.Second)
		s.wantLog("scheduled=2000-01-01T00:01", "scheduled=2000-01-01T00:03")
	})
}
