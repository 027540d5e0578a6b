package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

// G11: the checkpoint is one cursor for all runs, and is so large that a second copy would not fit.
func TestRestart_NeverRewindsASharedCursor(t *testing.T) {
	for name, events := range map[string]func(s *service){
		"a trigger is interrupted while a time is due": func(s *service) {
			sleepUntil(4 * time.Minute)
			s.must(jobs.Trigger(s.t.Context(), s.store, "export"))
			sleepUntil(6*time.Minute + time.Second)
			s.holder("export").stop()
		},
		"pause, deploy, trigger, resume": func(s *service) {
			sleepUntil(6*time.Minute + time.Second)
			s.must(jobs.Pause(s.t.Context(), s.store, "export", 15*time.Minute))
			s.holder("export").stop()
			time.Sleep(time.Minute)
			if !s.status("export").Restarting {
				s.t.Error("the status does not show the restart")
			}
			s.must(jobs.Trigger(s.t.Context(), s.store, "export"))
		},
	} {
		withService(t, func(t *testing.T, s *service) {
			s.startReplicas(2, func(r *jobs.Runner, _ string) {
				r.Cron("export", "*/5 * * * *", func(ctx context.Context, run *jobs.Run) error {
					row, _ := strconv.Atoi(strings.TrimSpace(string(run.LastCheckpoint())))
					for ; row < 20 && workFor(15*time.Second)(ctx, run) == nil; row++ {
						s.recordEvent("%d", row)
						s.must(run.Checkpoint(context.WithoutCancel(ctx), fmt.Appendf(nil, "%20000d", row+1)))
					}
					return nil
				}, jobs.Options{Restartable: true})
			})
			events(s)
			sleepUntil(31 * time.Minute)
			if rows := s.takeEvents(); len(rows) != 20 {
				t.Errorf("%s: the rows %v were exported", name, rows)
			}
		})
	}
}

// The quota is that of 2,000 jobs, scaled down to 2. Every third run fails, and the next makes up for it.
func TestQuota_UnfinishedTimesThatAreNotOwedGiveWay(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		q := s.withQuota(16 << 20 / 1000)
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			for i := range 2 {
				r.Cron(fmt.Sprint("sync/", i), "* * * * *", func(_ context.Context, run *jobs.Run) error {
					if run.ScheduledAt.Minute()%3 == 1 {
						return errors.New("status 503")
					}
					return nil
				})
			}
		})
		sleepUntil(3*time.Hour + 30*time.Second)
		q.setLimit(func(used int) int { return used })
		s.must(s.replicas[0].runner.SetCron("sync/new", "* * * * *", func(ctx context.Context, run *jobs.Run) error {
			time.Sleep(10 * time.Second) // a record that is being written gives up no room
			return run.Checkpoint(ctx, make([]byte, 3000))
		}))
		time.Sleep(time.Minute)
		s.wantStatus("sync/new", "idle {1 0 0 0 0}")
		for i := range 2 {
			if old := s.status(fmt.Sprint("sync/", i)); len(old.Unfinished) == 0 || len(old.Unfinished)+old.UnfinishedDropped != 61 || old.LastFailure.Error == "" {
				t.Errorf("%+v", old)
			}
		}
	})
}

// startBesideAFullPeer starts two replicas with one place each. A long report takes that of the first.
func (s *service) startBesideAFullPeer(f func(context.Context, *jobs.Run) error, options jobs.Options) {
	s.config.MaxRuns = 1
	s.startReplicas(2, func(r *jobs.Runner, _ string) {
		r.Cron("long", "5 0 * * *", workFor(2*time.Hour))
		r.Cron("report", "10-59/10 * * * *", f, options)
	})
}

func TestMaxRuns_AHealthyReplicaRetriesWhileItsPeerIsFull(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startBesideAFullPeer(func(_ context.Context, run *jobs.Run) error {
			if run.Attempt == 1 {
				return errLong
			}
			return nil
		}, jobs.Options{Attempts: 2})
		sleepUntil(11*time.Minute + 10*time.Second)
		s.wantStatus("report", "idle {1 1 0 0 0}")
	})
}

func TestMaxRuns_AYieldedAttemptDelaysNoLaterTime(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startBesideAFullPeer(func(ctx context.Context, run *jobs.Run) error {
			if late := time.Since(run.ScheduledAt); run.Attempt == 1 {
				s.recordEvent("%d minutes late", int(late.Minutes()))
			}
			return errLong
		}, jobs.Options{Attempts: 2, EveryTime: true, CatchUp: day})
		sleepUntil(59 * time.Minute)
		s.wantEvents(strings.Split(strings.Repeat(",0 minutes late", 5)[1:], ",")...)
	})
}

// On a polled store, each failure makes the replica wait for longer than the period. An attempt that is due keeps its place.
func TestEveryTime_LaterTimesThatFailStarveNoAttempt(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		s.startReportWith("@every 2s", func(ctx context.Context, run *jobs.Run) error {
			if run.Attempt > 1 {
				s.recordEvent("second attempt")
			}
			return errors.Join(workFor(time.Second)(ctx, run), errLong)
		}, jobs.Options{Attempts: 2, EveryTime: true, CatchUp: time.Hour})
		time.Sleep(time.Minute)
		if second, all := len(s.takeEvents()), int(s.status("report").Counts.Failed); second < all/3 {
			t.Errorf("%d of %d runs were second attempts", second, all)
		}
	})
}

// Ten tenants catch up on three nights. The job that is due every minute waits for one of those rounds at most.
func TestMaxRuns_AJobThatHasJustRunWaitsBehindTheOthers(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.config.MaxRuns = 1
		var lastStart, longestGap atomic.Int64
		release := func(r *jobs.Runner, _ string) {
			for i := range 10 {
				r.Cron(fmt.Sprint("tenant/", i), "0 2 * * *", workFor(time.Minute), owesEveryTime)
			}
			r.Cron("sync", "* * * * *", func(context.Context, *jobs.Run) error {
				longestGap.Store(max(longestGap.Load(), time.Now().Unix()-lastStart.Swap(time.Now().Unix())))
				return nil
			})
		}
		s.startReplicas(1, release)
		s.stopAll()
		sleepUntil(3 * day)
		lastStart.Store(time.Now().Unix())
		s.startReplicas(1, release)
		time.Sleep(time.Hour)
		s.wantStatus("tenant/9", "idle {3 0 0 0 0}")
		if gap := time.Duration(longestGap.Load()) * time.Second; gap > 11*time.Minute {
			t.Errorf("the frequent job has waited for %v", gap)
		}
	})
}

func TestMaxRuns_NamesTheRunsThatTakeAllPlaces(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.config.MaxRuns = 2
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Cron("hangs/a", "1 * * * *", runUntilCanceled)
			r.Cron("hangs/b", "1 * * * *", runUntilCanceled)
			r.Cron("report", "30 * * * *", workFor(0))
		})
		const warning = `take all of MaxRuns" waiting=1 running="hangs/a, hangs/b"`
		for _, c := range []struct{ minute, want int }{{30, 0}, {33, 1}, {44, 1}} {
			sleepUntil(time.Duration(c.minute) * time.Minute)
			s.mu.Lock()
			if n := strings.Count(s.log.String(), warning); n != c.want {
				t.Errorf("%d warnings after %d minutes:\n%s", n, c.minute, &s.log)
			}
			s.mu.Unlock()
		}
	})
}

func TestEveryTime_WarnsAboutTheTimesThatItInheritsOrLoses(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReportWith("@hourly", fail, jobs.Options{})
		sleepUntil(150 * time.Minute)
		s.stopAll()
		s.startReportWith("@hourly", fail, owesEveryTime)
		s.must(s.replicas[1].runner.Remove(t.Context(), "report"))
		const times = `job=report times="2 from 2000-01-01T01:00:00Z through 2000-01-01T02:00:00Z" hint=`
		s.wantLog(`rerun or dismiss its earlier unfinished times" `+times, `which will be deleted with it" `+times)
	})
}

// The failed night may have been run by the release that does not mark whose checkpoint the record has.
func TestEveryTime_TurnedOffPassesNoOffsetOn(t *testing.T) {
	for _, byEarlierRelease := range []bool{false, true} {
		withService(t, func(t *testing.T, s *service) {
			export := func(ctx context.Context, run *jobs.Run) error {
				s.recordEvent("%s from %q", run.ScheduledAt.Format("15:04"), run.LastCheckpoint())
				return errors.Join(run.Checkpoint(ctx, []byte(run.ScheduledAt.Format("15"))), errLong)
			}
			s.startReportWith("@hourly", export, owesEveryTime)
			sleepUntil(90 * time.Minute)
			s.stopAll()
			if byEarlierRelease {
				s.editRecord("report", func(r *jobrecord.Record) { r.Private, r.CatchUpMillis = 0, 0 })
			}
			s.startReportWith("@hourly", export, jobs.Options{})
			time.Sleep(time.Hour)
			s.wantRerun(dayAt(1, 1, 0), "01:00")
			s.wantEvents(`01:00 from ""`, `02:00 from ""`, `01:00 from "01"`)
		})
	}
}

func TestCheckpoint_AdvisesARerunOnlyIfThatWouldFit(t *testing.T) {
	for first, want := range map[int]string{20 << 10: `finish them with jobs.Rerun or \"raftlease jobs rerun\"`, 10 << 10: "a rerun would have no room"} {
		withService(t, func(t *testing.T, s *service) {
			s.startReportWith("* * * * *", func(ctx context.Context, run *jobs.Run) error {
				if run.ScheduledAt.Minute() < 3 {
					return errors.Join(run.Checkpoint(ctx, make([]byte, first)), errors.New("status 503"))
				}
				return run.Checkpoint(ctx, make([]byte, 30<<10))
			}, owesEveryTime)
			time.Sleep(3 * time.Minute)
			s.wantLog(want)
		})
	}
}
