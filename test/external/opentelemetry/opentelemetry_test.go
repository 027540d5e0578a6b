// Package opentelemetry tests the OpenTelemetry code that docs/operations/monitoring.md and docs/guides/recipes.md show.
package opentelemetry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	upstream "github.com/prometheus/client_golang/prometheus"
	bridge "go.opentelemetry.io/contrib/bridges/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// The metrics of jobs reach an OpenTelemetry reader.
func TestBridge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		registry, jobs := upstream.NewRegistry(), prometheus.NewJobs()
		registry.MustRegister(jobs)
		option := metric.WithProducer(bridge.NewMetricProducer(bridge.WithGatherer(registry)))
		reader := metric.NewManualReader(option)
		defer metric.NewMeterProvider(metric.WithReader(reader)).Shutdown(context.Background())

		job := lease.Job{Name: "x", TTL: 3 * time.Second, Events: jobs.Events("orders")}
		err := lease.Run(t.Context(), memstore.New(), job, func(context.Context, lease.Grant) error {
			time.Sleep(10 * time.Second)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		var collected metricdata.ResourceMetrics
		if err := reader.Collect(t.Context(), &collected); err != nil {
			t.Fatal(err)
		}
		for _, scope := range collected.ScopeMetrics {
			for _, m := range scope.Metrics {
				if h, ok := m.Data.(metricdata.Histogram[float64]); ok && m.Name == "raftlease_job_renewal_seconds" {
					if n := h.DataPoints[0].Count; n < 9 {
						t.Errorf("%d renewals in 10 s under a ttl of 3 s", n)
					}
					return
				}
			}
		}
		t.Errorf("no renewals among %+v", collected)
	})
}
