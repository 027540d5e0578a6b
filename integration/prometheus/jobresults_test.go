package prometheus_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/internal/testkit/borrow"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// storeWithFailedJob returns a store whose job "report" has failed one scheduled time, and reports that run to metrics.
func storeWithFailedJob(t *testing.T, metrics *prometheus.Jobs) *memstore.Store {
	t.Helper()
	store := memstore.New()
	t.Cleanup(func() { store.Close() })
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	runner := jobs.New(store, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
	runner.Cron("report", "@every 1s", func(context.Context, *jobs.Run) error { return errors.New("502") })
	runner.OnResult(func(name, kind string, result jobs.Result, err error) {
		metrics.ObserveResult(name, kind, result, err)
		stop()
	})
	if err := runner.Run(ctx); err != nil {
		t.Fatal(err)
	}
	return store
}

func TestJobs_ObservesTheRunsOfARunner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, metrics := memstore.New(), prometheus.NewJobs()
		defer store.Close()
		runner := jobs.New(store, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		runner.OnResult(metrics.ObserveResult)
		runner.Cron("report", "30 * * * *", func(_ context.Context, run *jobs.Run) error {
			time.Sleep(20 * time.Second)
			if run.Attempt < 3 {
				return errors.New("502")
			}
			return nil
		}, jobs.Options{Attempts: 3})
		runner.Loop("poller", func(context.Context, *jobs.Run) error { return errors.New("503") })
		ctx, stop := context.WithTimeout(t.Context(), time.Hour)
		defer stop()
		if err := runner.Run(ctx); err != nil {
			t.Fatal(err)
		}
		got := scrape(t, metrics)
		for key, want := range map[string]float64{
			"raftlease_job_run_seconds report failed count":    2,
			"raftlease_job_run_seconds report failed sum":      40,
			"raftlease_job_run_seconds report succeeded count": 1,
			"raftlease_job_run_seconds poller failed count":    0,
			"raftlease_job_start_delay_seconds report count":   1,
			"raftlease_job_start_delay_seconds report sum":     0,
		} {
			if got[key] < want || got[key] >= want+1 {
				t.Errorf("%s is %v, want %v", key, got[key], want)
			}
		}
	})
}

func TestJobs_TimesOnlyWhatIsKnown(t *testing.T) {
	metrics, due := prometheus.NewJobs(), time.Now()
	started := due.Add(3 * time.Second)
	metrics.ObserveResult("x", "cron", jobs.Result{Outcome: "skipped", ScheduledAt: due, Ended: started}, nil)
	metrics.ObserveResult("x", "cron", jobs.Result{Outcome: "crashed", Attempt: 1, ScheduledAt: due, Started: started, Ended: due.Add(time.Hour)}, nil)
	metrics.ObserveResult("x", "cron", jobs.Result{Outcome: "succeeded", Attempt: 1, Manual: true, ScheduledAt: due.Add(-time.Hour), Started: started, Ended: due}, nil)
	want := map[string]float64{
		"raftlease_job_start_delay_seconds x count": 1, "raftlease_job_start_delay_seconds x sum": 3,
		"raftlease_job_run_seconds x succeeded count": 1, "raftlease_job_run_seconds x succeeded sum": 0,
	}
	if got := scrape(t, metrics); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestJobs_BoundsTheSeriesOf5000Jobs(t *testing.T) {
	metrics, now := prometheus.NewJobs(), time.Now()
	for i := range 2 * 5000 {
		metrics.ObserveResult(fmt.Sprint("tenant/", i%5000), "cron", jobs.Result{Outcome: "succeeded", Attempt: 1, ScheduledAt: now, Started: now, Ended: now}, nil)
	}
	got, histograms := scrape(t, metrics), 0
	for key := range got {
		if strings.HasSuffix(key, " count") {
			histograms++
		}
	}
	first, others := got["raftlease_job_start_delay_seconds tenant/0 count"], got["raftlease_job_start_delay_seconds (other) count"]
	if histograms != 2*101 || first != 2 || others != 2*4900 {
		t.Errorf("got %d histograms, %v runs of the first job and %v of the others", histograms, first, others)
	}
}

func TestJobs_KeepsNoMemoryOfTheCaller(t *testing.T) {
	var request borrow.Buffer
	metrics := prometheus.NewJobs()
	events := metrics.Events(request.String("poller"))
	events(lease.HoldEvent{Kind: lease.HoldAcquired, Grant: lease.Grant{Name: request.String("a"), Token: 1}})
	metrics.ObserveResult(request.String("report"), "cron", jobs.Result{Outcome: request.String("failed"), Started: time.Now()}, nil)
	request.Reuse()
	events(lease.HoldEvent{Kind: lease.HoldReleased, Grant: lease.Grant{Name: "a", Token: 1}})
	events(lease.HoldEvent{Kind: lease.HoldAcquired, Grant: lease.Grant{Name: "a", Token: 2}})
	got := scrape(t, metrics)
	for _, key := range []string{"raftlease_job_held poller", "raftlease_job_run_seconds report failed count"} {
		if got[key] != 1 {
			t.Errorf("%s is %v, want 1", key, got[key])
		}
	}
}
