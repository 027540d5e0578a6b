package jobs_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func fail(context.Context, *jobs.Run) error { return errors.New("syntax error") }

// G11: five minutes after a canary has gone, the record describes the release that still runs.
func TestRollback_RestoresTheRecord(t *testing.T) {
	type release = func(*jobs.Runner, string)
	v7 := func(r *jobs.Runner, _ string) { r.Startup("job", "v7", workFor(0)) }
	cron := func(r *jobs.Runner, _ string) { r.Cron("job", "@hourly", workFor(0)) }
	shards := func(n int) release { return func(r *jobs.Runner, _ string) { r.Shards("job", n, runUntilCanceled) } }
	for name, c := range map[string]struct {
		old, canary release
		crash       bool
	}{
		"failed migration":      {old: v7, canary: func(r *jobs.Runner, _ string) { r.Startup("job", "v8", fail, jobs.Options{Attempts: 3}) }},
		"retried migration":     {old: v7, canary: func(r *jobs.Runner, _ string) { r.Startup("job", "v8", fail) }},
		"interrupted migration": {old: v7, canary: func(r *jobs.Runner, _ string) { r.Startup("job", "v8", runUntilCanceled) }},
		"killed migration":      {old: v7, canary: func(r *jobs.Runner, _ string) { r.Startup("job", "v8", runUntilCanceled) }, crash: true},
		"more shards":           {old: shards(4), canary: shards(8)},
		"fewer shards":          {old: shards(8), canary: shards(4)},
		"another schedule":      {old: cron, canary: func(r *jobs.Runner, _ string) { r.Cron("job", "@daily", fail) }},
		"cron to loop":          {old: cron, canary: func(r *jobs.Runner, _ string) { r.Loop("job", runUntilCanceled) }},
		"cron to failing loop":  {old: cron, canary: func(r *jobs.Runner, _ string) { r.Loop("job", fail) }},
		"loop to cron":          {old: func(r *jobs.Runner, _ string) { r.Loop("job", runUntilCanceled) }, canary: cron},
		"shards to loop":        {old: shards(4), canary: func(r *jobs.Runner, _ string) { r.Loop("job", runUntilCanceled) }, crash: true},
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutWatch(t, func(t *testing.T, s *service) {
				s.startReplicas(1, c.old)
				time.Sleep(time.Minute)
				want := s.status("job")
				s.startReplicas(1, c.canary)
				time.Sleep(150 * time.Second)
				if c.crash {
					s.replicas[1].kill()
				}
				s.replicas[1].stop()
				time.Sleep(5 * time.Minute)
				got := s.status("job")
				if got.State != want.State || got.Kind != want.Kind || got.Schedule != want.Schedule || got.Shards != want.Shards || len(got.Problems) > 0 {
					t.Errorf("got %+v, want %+v", got, want)
				}
			})
		})
	}
}

func TestRollback_KeepsShowingAVersionThatIsStillTried(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Startup("job", "v7", workFor(0)) })
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Startup("job", "v8", fail, jobs.Options{Backoff: 10 * time.Minute}) })
		for range 30 {
			time.Sleep(time.Minute)
			if state := s.status("job").State; state != "retrying" {
				t.Fatalf("the task is %s", state)
			}
		}
	})
}

// A record of fafea46 has no DefinedAs. Its writer would not restore the definition, so no other replica may replace it.
func TestRollback_LeavesTheDefinitionOfAnEarlierRelease(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Shards("job", 8, runUntilCanceled) })
		s.editRecord("job", func(r *jobrecord.Record) { r.Shards = 4 })
		time.Sleep(5 * time.Minute)
		if n := s.status("job").Shards; n != 4 {
			t.Errorf("the record has %d shards", n)
		}
		if url, err := jobs.HolderURL(t.Context(), s.store, "job", 7); url != "http://r0" {
			t.Errorf("HolderURL: %q, %v", url, err)
		}
	})
}

// editRecord changes a job's record behind the runners' backs.
func (s *service) editRecord(name string, change func(*jobrecord.Record)) {
	s.must(lease.Run(s.t.Context(), s.store, lease.Job{Name: name + jobrecord.Suffix}, func(ctx context.Context, g lease.Grant) error {
		companion, err := s.store.Get(ctx, g.Name)
		s.must(err)
		record, err := jobrecord.Decode(companion.Data)
		s.must(err)
		change(record)
		data, err := record.Encode(companion.Data)
		s.must(err)
		return s.store.Put(ctx, g, data)
	}))
}

func TestConflict_IsReportedWhileItLasts(t *testing.T) {
	withAndWithoutWatch(t, func(t *testing.T, s *service) {
		for _, zone := range []*time.Location{time.UTC, time.FixedZone("Etc/GMT+1", -3600)} {
			s.startReplicas(1, func(r *jobs.Runner, _ string) {
				r.Cron("nightly", "30 0 * * *", s.recordScheduledTime, jobs.Options{Zone: zone})
			})
		}
		time.Sleep(9 * time.Minute)
		if conflict := s.status("nightly").Conflict; conflict != "" {
			t.Errorf("a rollout counts as a conflict with %q", conflict)
		}
		time.Sleep(3 * time.Minute)
		for range 100 {
			time.Sleep(time.Minute)
			if status := s.status("nightly"); !strings.Contains(status.Conflict, "30 0 * * *") {
				t.Fatalf("%+v", status)
			}
		}
		s.wantLog("replicas disagree about the job")
		s.replicas[1].stop()
		time.Sleep(5 * time.Minute)
		if status := s.wantStatus("nightly", "idle {2 0 0 0 0}"); status.Conflict != "" || status.Zone != "UTC" {
			t.Errorf("%+v", status)
		}
	})
}

func TestLoop_GetsNoCheckpointFromTheCronJobThatItReplaces(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("sync", "* * * * *", workFor(0)) })
		time.Sleep(time.Minute)
		s.stopAll()
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			r.Loop("sync", func(ctx context.Context, run *jobs.Run) error {
				s.recordEvent("from %q", run.LastCheckpoint())
				return runUntilCanceled(ctx, run)
			})
		})
		s.wantEvents(`from ""`)
	})
}

func TestCron_ClockFromBeforeTheJobRunsNothing(t *testing.T) {
	for _, expression := range []string{"@hourly", "30 * * * *"} {
		withService(t, func(t *testing.T, s *service) {
			s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("hourly", "@hourly", s.recordScheduledTime) })
			time.Sleep(70 * time.Minute)
			s.clockSkew = -30 * 365 * day
			s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("hourly", expression, s.recordScheduledTime) })
			time.Sleep(2 * time.Hour)
			s.wantEvents("01:00", "02:00", "03:00")
			s.wantLog(`level=ERROR msg="this replica's clock shows a time before the job was registered`)
		})
	}
}

func TestCron_RunsAlthoughAFastClockRegisteredIt(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		release := func(r *jobs.Runner, _ string) { r.Cron("hourly", "@hourly", s.recordScheduledTime) }
		s.clockSkew = 365 * day
		s.startReplicas(1, release)
		s.stopAll()
		s.clockSkew = 0
		s.startReplicas(1, release)
		time.Sleep(2 * time.Hour)
		s.wantEvents("01:00", "02:00")
	})
}
