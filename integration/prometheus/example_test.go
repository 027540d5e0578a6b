package prometheus_test

import (
	"context"
	"fmt"
	"log"

	upstream "github.com/prometheus/client_golang/prometheus"

	"github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// Count the events of a job. A service would serve the registry with promhttp.HandlerFor.
func Example() {
	store := memstore.New()
	defer store.Close()

	registry := upstream.NewRegistry()
	jobs := prometheus.NewJobs()
	registry.MustRegister(jobs)

	job := lease.Job{Name: "orders", Events: jobs.Events("orders")}
	err := lease.Run(context.Background(), store, job, func(context.Context, lease.Grant) error { return nil })
	if err != nil {
		log.Fatal(err)
	}

	families, err := registry.Gather()
	if err != nil {
		log.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() != "raftlease_job_events_total" {
			continue
		}
		for _, m := range family.GetMetric() {
			event := m.GetLabel()[0].GetValue()
			fmt.Println(event, m.GetCounter().GetValue())
		}
	}
	// Output:
	// acquired 1
	// interrupted 0
	// released 1
	// skipped 0
}
