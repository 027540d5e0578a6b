package prometheus

import (
	"context"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/raftlease/raftlease/jobs"
)

// listTimeout is half of Prometheus's default scrape timeout, so that an unresponsive store does not fail the scrape of
// the registry's other metrics.
const listTimeout = 5 * time.Second

var (
	statusUpDesc = prometheus.NewDesc("raftlease_job_status_up",
		"1 if the jobs could be read from the store. At 0, the other metrics of this collector are absent.", nil, nil)
	jobStateDesc = prometheus.NewDesc("raftlease_job_state",
		`1 for the job's current state, as in "raftlease jobs".`, []string{"name", "state"}, nil)
	problemDesc = prometheus.NewDesc("raftlease_job_problem",
		`1 for each reason why the job needs attention: a state such as "failed", or "unfinished" (a scheduled time needs a rerun), or "conflict" (the replicas disagree about the job's definition). Absent for a healthy job.`, []string{"name", "problem"}, nil)
	lastSuccessDesc = prometheus.NewDesc("raftlease_job_last_success_timestamp_seconds",
		"When the last successful run ended. Absent if there was none.", []string{"name"}, nil)
	nextRunDesc = prometheus.NewDesc("raftlease_job_next_run_timestamp_seconds",
		"The next scheduled time of a cron job, plus its jitter. It is in the past while the run is late.", []string{"name"}, nil)
	pausedDesc = prometheus.NewDesc("raftlease_job_paused",
		"1 while the job is paused.", []string{"name"}, nil)
	pausedSinceDesc = prometheus.NewDesc("raftlease_job_paused_since_timestamp_seconds",
		"When the pause began. Absent unless the job is paused.", []string{"name"}, nil)
	runsDesc = prometheus.NewDesc("raftlease_job_runs_total",
		"Recorded outcomes on all replicas: succeeded, failed, interrupted, crashed, skipped, canceled.", []string{"name", "outcome"}, nil)
)

// NewJobStatus returns a collector for the jobs of package jobs whose names start with prefix: state,
// problems, last success, next run, pause and outcomes. A registry can hold one such collector.
//
// Each scrape lists the store's leases with that prefix, for at most 5 s. The values therefore survive
// restarts, and include jobs that no replica runs any more. Every process reports the same values, so
// aggregate them with max, not sum.
func NewJobStatus(store jobs.Store, prefix string) prometheus.Collector {
	return jobStatusCollector{store, strings.Clone(prefix)}
}

type jobStatusCollector struct {
	store  jobs.Store
	prefix string
}

// Describe implements prometheus.Collector.
func (jobStatusCollector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{statusUpDesc, jobStateDesc, problemDesc, lastSuccessDesc, nextRunDesc, pausedDesc, pausedSinceDesc, runsDesc} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c jobStatusCollector) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), listTimeout)
	defer cancel()
	all, err := jobs.List(ctx, c.store, c.prefix)
	to <- prometheus.MustNewConstMetric(statusUpDesc, prometheus.GaugeValue, oneIf(err == nil))
	for _, job := range all {
		collectJob(to, job)
	}
}

func collectJob(to chan<- prometheus.Metric, job jobs.Status) {
	timestamp := func(d *prometheus.Desc, t time.Time) {
		if !t.IsZero() {
			to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(t.UnixMilli())/1000, job.Name)
		}
	}
	to <- prometheus.MustNewConstMetric(jobStateDesc, prometheus.GaugeValue, 1, job.Name, job.State)
	for _, problem := range job.Problems {
		to <- prometheus.MustNewConstMetric(problemDesc, prometheus.GaugeValue, 1, job.Name, problem)
	}
	if job.State == "unreadable" { // zeros would look like a reset of the counters
		return
	}
	to <- prometheus.MustNewConstMetric(pausedDesc, prometheus.GaugeValue, oneIf(!job.PausedSince.IsZero()), job.Name)
	timestamp(pausedSinceDesc, job.PausedSince)
	timestamp(nextRunDesc, job.Next)
	if job.LastSuccess != nil {
		timestamp(lastSuccessDesc, job.LastSuccess.Ended)
	}
	n := job.Counts
	// A crash without an end time was not recorded, only inferred by jobs.List. It may be an artifact of reading the
	// list in pages. Do not count it, because the counter must not fall if that crash disappears.
	if r := job.LastFailure; r != nil && r.Outcome == "crashed" && r.Ended.IsZero() && n.Crashed > 0 {
		n.Crashed--
	}
	for outcome, count := range map[string]uint64{
		"succeeded": n.Succeeded, "failed": n.Failed, "interrupted": n.Interrupted, "crashed": n.Crashed, "skipped": n.Skipped,
		"canceled": n.Canceled,
	} {
		to <- prometheus.MustNewConstMetric(runsDesc, prometheus.CounterValue, float64(count), job.Name, outcome)
	}
}

func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
