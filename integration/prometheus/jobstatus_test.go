package prometheus_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	upstream "github.com/prometheus/client_golang/prometheus"

	"github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

// scrape returns the samples of c by name and label values, such as "raftlease_job_paused hourly".
func scrape(t *testing.T, c upstream.Collector) map[string]float64 {
	t.Helper()
	registry := upstream.NewPedanticRegistry()
	registry.MustRegister(c)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	samples := map[string]float64{}
	for _, f := range families {
		for _, m := range f.Metric {
			key := f.GetName()
			for _, l := range m.Label {
				key += " " + l.GetValue()
			}
			if h := m.Histogram; h != nil {
				samples[key+" count"], samples[key+" sum"] = float64(h.GetSampleCount()), h.GetSampleSum()
				continue
			}
			samples[key] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	return samples
}

func TestJobStatus_OutlivesTheRunner(t *testing.T) {
	rules, err := os.ReadFile(monitoringDir + "jobs.yaml")
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		store, midnight := memstore.New(), float64(time.Now().Unix())
		runner := jobs.New(store, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		runner.Cron("hourly", "30 * * * *", func(context.Context, *jobs.Run) error { return nil })
		runner.Cron("broken", "30 * * * *", func(context.Context, *jobs.Run) error { return errors.New("no") })
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		if err := errors.Join(runner.Run(ctx), jobs.Pause(t.Context(), store, "broken", 0)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)

		collector := prometheus.NewJobStatus(store, "")
		got := scrape(t, collector)
		names := map[string]bool{}
		for key, want := range map[string]float64{
			"raftlease_job_status_up":                             1,
			"raftlease_job_state hourly overdue":                  1,
			"raftlease_job_problem hourly overdue":                1,
			"raftlease_job_last_success_timestamp_seconds hourly": midnight + 1.5*3600,
			"raftlease_job_next_run_timestamp_seconds hourly":     midnight + 2.5*3600,
			"raftlease_job_paused hourly":                         0,
			"raftlease_job_paused broken":                         1,
			"raftlease_job_paused_since_timestamp_seconds broken": midnight + 2*3600,
			"raftlease_job_runs_total hourly succeeded":           2,
			"raftlease_job_runs_total hourly crashed":             0,
			"raftlease_job_runs_total broken failed":              2,
		} {
			if value, ok := got[key]; !ok || value < want || value >= want+1 {
				t.Errorf("%s is %f (exported: %t), want %f", key, value, ok, want)
			}
			names[strings.Fields(key)[0]] = true
		}
		if _, ok := got["raftlease_job_last_success_timestamp_seconds broken"]; ok {
			t.Error("a job that never succeeded has a last success")
		}
		names["raftlease_leader"] = true // a node's metric, by which one rule leaves out the services that have a node
		for _, name := range regexp.MustCompile(`raftlease_\w+`).FindAllString(string(rules), -1) {
			if !names[name] {
				t.Errorf("jobs.yaml uses %s, which does not exist", name)
			}
		}

		store.Close()
		got = scrape(t, collector)
		if up, ok := got["raftlease_job_status_up"]; !ok || up != 0 || len(got) != 1 {
			t.Errorf("a closed store yields %v, want only raftlease_job_status_up 0", got)
		}
	})
}
