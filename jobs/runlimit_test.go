package jobs_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// Tenants keep MaxRuns busy for two hours, and a round of the queue takes five minutes.
func TestMaxRuns_AFrequentJobKeepsUpWithABusyQueue(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for _, replicas := range []int{1, 2} {
		withService(t, func(t *testing.T, s *service) {
			s.config.MaxRuns, s.config.TTL = 4/replicas, time.Minute
			s.startReplicas(replicas, func(r *jobs.Runner, _ string) {
				for i := range 14 {
					r.Cron(fmt.Sprint("tenant/", i), "*/5 * * * *", workFor(time.Duration(100+3*i)*time.Second))
				}
				r.Cron("meter", "* * * * *", workFor(time.Second), jobs.Options{EveryTime: true, CatchUp: 20 * time.Minute})
			})
			sleepUntil(2 * time.Hour)
			if n := s.status("meter").Counts; n.Skipped > 0 || n.Succeeded < 100 {
				t.Errorf("%d replicas: %+v", replicas, n)
			}
		})
	}
}

// The queue is as busy, and one run of the frequent job takes five minutes.
func TestMaxRuns_OneSlowRunCostsAFrequentJobNoTimes(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	withService(t, func(t *testing.T, s *service) {
		s.config.MaxRuns, s.config.TTL = 4, 10*time.Minute
		var runs atomic.Int32
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			for i := range 14 {
				r.Cron(fmt.Sprint("tenant/", i), "*/5 * * * *", workFor(time.Duration(100+3*i)*time.Second))
			}
			r.Cron("meter", "* * * * *", func(ctx context.Context, run *jobs.Run) error {
				if runs.Add(1) == 30 {
					return workFor(5*time.Minute)(ctx, run)
				}
				return workFor(time.Second)(ctx, run)
			}, jobs.Options{EveryTime: true, CatchUp: 20 * time.Minute})
		})
		sleepUntil(2 * time.Hour)
		if n := s.status("meter").Counts; n.Skipped > 0 || n.Succeeded < 100 {
			t.Errorf("%+v", n)
		}
	})
}

// Ten tenants owe many times, for different reasons. Another job waits for one run of each at most.
func TestMaxRuns_ABacklogPassesNoOtherJob(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const tenants, backlog = 10, 2 * time.Hour
	forAll := func(s *service, command func(name string) error) {
		for i := range tenants {
			s.must(command(fmt.Sprint("tenant/", i)))
		}
	}
	for name, c := range map[string]struct {
		schedule string
		delay    func(*service)
	}{
		"overload": {"* * * * *", func(*service) {}},
		"outage":   {"*/15 * * * *", func(s *service) { s.replicas[0].disconnectFor(backlog) }},
		"pause": {"*/15 * * * *", func(s *service) {
			forAll(s, func(name string) error { return jobs.Pause(s.t.Context(), s.store, name, backlog) })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *service) {
				s.config.MaxRuns, s.config.TTL = 1, time.Minute
				s.startReplicas(1, func(r *jobs.Runner, _ string) {
					forAll(s, func(name string) error { return r.SetCron(name, c.schedule, workFor(time.Minute), owesEveryTime) })
					r.Cron("report", "40 2 * * *", func(context.Context, *jobs.Run) error { return nil })
				})
				sleepUntil(32*time.Minute + 30*time.Second)
				c.delay(s)
				sleepUntil(backlog + (40+tenants+1)*time.Minute)
				s.wantStatus("report", "idle {1 0 0 0 0}")
			})
		})
	}
}

// Tenants ask for 1.5 times the capacity. Nine of their runs in ten take a second, and a round of the queue takes 90 s on average.
func TestMaxRuns_UnevenRunsPassNoOtherJob(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	withService(t, func(t *testing.T, s *service) {
		s.config.MaxRuns, s.config.TTL = 2, 10*time.Minute
		s.startReplicas(1, func(r *jobs.Runner, _ string) {
			for i := range 20 {
				random := rand.New(rand.NewPCG(uint64(i), 3))
				r.Cron(fmt.Sprint("tenant/", i), "* * * * *", func(ctx context.Context, run *jobs.Run) error {
					if random.IntN(10) == 9 {
						return workFor(81*time.Second)(ctx, run)
					}
					return workFor(time.Second)(ctx, run)
				}, jobs.Options{EveryTime: true, CatchUp: time.Hour})
			}
			r.Cron("report", "*/20 * * * *", doNothing, jobs.Options{CatchUp: 6 * time.Minute})
		})
		sleepUntil(199 * time.Minute)
		s.wantStatus("report", "idle {9 0 0 0 0}")
	})
}
