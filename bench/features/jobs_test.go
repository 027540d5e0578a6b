package features

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	exporter "github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/jobs/jobspage"
	"github.com/raftlease/raftlease/lease"
)

const yearly = "0 0 1 1 *"

var jobFeatures = []feature{
	{"runner-first-start", "jobs", from(50), allStores, func(t *target, size int) operation {
		count := 0
		return func() time.Duration {
			count++
			began := time.Now()
			stop := t.startJobs(fmt.Sprint("start", count, "/"), size, nil)
			defer stop()
			return time.Since(began)
		}
	}},
	{"runner-later-start", "jobs", from(50), allStores, func(t *target, size int) operation {
		t.startJobs("job/", size, nil)()
		return func() time.Duration { // until a run that was requested beforehand starts
			t.must(jobs.Trigger(t.ctx, t.store, fmt.Sprint("job/", size)))
			ran, began := make(chan struct{}, 1), time.Now()
			defer t.run(t.newRunner("job/", size, ran))()
			<-ran
			return time.Since(began)
		}
	}},
	{"runner-stop", "jobs", from(50), allStores, func(t *target, size int) operation {
		return func() time.Duration { return timed(t.startJobs("job/", size, nil))() }
	}},
	withJobs("jobs-list", allStores, func(t *target) { t.must(errorOf(jobs.List(t.ctx, t.store, ""))) }),
	withJobs("jobs-get", allStores, func(t *target) { t.must(errorOf(jobs.Get(t.ctx, t.store, "job/7"))) }),
	withJobs("pause-resume", allStores, func(t *target) {
		t.must(errors.Join(jobs.Pause(t.ctx, t.store, "job/7", 0), jobs.Resume(t.ctx, t.store, "job/7")))
	}),
	// A handler keeps what it has read for a moment, so each request gets a new one.
	withJobs("jobs-page", allStores, func(t *target) { t.fetch(jobspage.New(t.store, jobspage.Config{Logger: quiet}), "/?list") }),
	withJobs("status-page-jobs", []string{viaNode}, func(t *target) { t.fetch(t.nodes[0].StatusPage(), "/jobs") }),
	{"job-metrics", "other leases", from(900), allStores, func(t *target, size int) operation {
		t.startJobs("job/", 5, nil)()
		t.hold("other/", size)
		registry := prometheus.NewRegistry()
		registry.MustRegister(exporter.NewJobStatus(t.store, ""))
		return timed(func() { t.must(errorOf(registry.Gather())) })
	}},
	{"trigger", "jobs", from(50), allStores, func(t *target, size int) operation {
		ran := make(chan struct{}, 1)
		t.startJobs("job/", size, ran)
		return timed(func() {
			t.must(jobs.Trigger(t.ctx, t.store, "job/7"))
			<-ran
		})
	}},
	{"backfill", "runs", from(10), allStores, backfill},
	{"shards-start", "shards on 3 runners", from(100), allStores, startShards},
}

// withJobs returns a feature that times f on a store with the records of many jobs.
func withJobs(name string, interfaces []string, f func(*target)) feature {
	return feature{name, "jobs", from(50), interfaces, func(t *target, size int) operation {
		t.startJobs("job/", size, nil)()
		return timed(func() { f(t) })
	}}
}

// newRunner returns a runner with count yearly jobs. Each run sends to ran.
func (t *target) newRunner(prefix string, count int, ran chan<- struct{}) *jobs.Runner {
	r := jobs.New(t.store, jobs.Config{Logger: quiet})
	for i := range count {
		r.Cron(fmt.Sprint(prefix, i+1), yearly, func(context.Context, *jobs.Run) error { ran <- struct{}{}; return nil })
	}
	return r
}

func (t *target) run(r *jobs.Runner) (stop func()) {
	return t.inBackground(func(ctx context.Context) {
		if err := r.Run(ctx); err != nil {
			t.Error(err)
		}
	})
}

// startJobs runs the result of newRunner, and returns when its jobs are registered.
func (t *target) startJobs(prefix string, count int, ran chan<- struct{}) (stop func()) {
	stop = t.run(t.newRunner(prefix, count, ran))
	for i := count; i > 0; i-- {
		t.awaitJob(fmt.Sprint(prefix, i))
	}
	return stop
}

func (t *target) awaitJob(name string) {
	for ticks := time.Tick(time.Millisecond); ; <-ticks {
		record, err := t.store.Get(t.ctx, name+"/.job")
		if len(record.Data) > 0 {
			return
		}
		if !errors.Is(err, lease.ErrNotFound) {
			t.must(err)
		}
	}
}

func (t *target) fetch(h http.Handler, path string) {
	response := httptest.NewRecorder()
	h.ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
	if response.Code != http.StatusOK {
		t.Fatalf("GET %s: status %d: %s", path, response.Code, response.Body)
	}
}

// backfill times a range of runs from the start of the first, so the wait for a poll does not count.
func backfill(t *target, size int) operation {
	ran := make(chan struct{}, size)
	r := jobs.New(t.store, jobs.Config{Logger: quiet})
	r.Cron("daily", "0 0 * * *", func(context.Context, *jobs.Run) error { ran <- struct{}{}; return nil })
	t.run(r)
	t.awaitJob("daily")
	through := time.Now().Add(-48 * time.Hour)
	return func() time.Duration {
		count, err := jobs.RerunRange(t.ctx, t.store, "daily", through.AddDate(0, 0, -size), through)
		t.must(err)
		through = through.AddDate(0, 0, -size-1)
		<-ran
		return timed(func() {
			for range count - 1 {
				<-ran
			}
		})()
	}
}

// startShards times the start of three runners until all shards run.
func startShards(t *target, size int) operation {
	count := 0
	return func() time.Duration {
		count++
		var running atomic.Int64
		complete, began := make(chan struct{}, 1), time.Now()
		for range 3 {
			r := jobs.New(t.store, jobs.Config{Logger: quiet})
			r.Shards(fmt.Sprint("shards", count), size, func(ctx context.Context, _ *jobs.Run) error {
				defer running.Add(-1)
				if running.Add(1) == int64(size) && len(complete) == 0 {
					complete <- struct{}{}
				}
				<-ctx.Done()
				return nil
			})
			defer t.run(r)()
		}
		<-complete
		return time.Since(began)
	}
}
