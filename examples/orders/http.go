package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"

	"github.com/raftlease/raftlease"
)

// routes returns the HTTP API of a replica. It needs no lease, so every replica serves it.
func routes(node *raftlease.Node, worker *worker) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "Replica %s has processed %d batches. See /leases/, /status and /metrics.\n", node.ID(), worker.batches.Load())
	})
	// The status page and the probes. They have no authentication: keep them off the public internet.
	mux.Handle("/leases/", http.StripPrefix("/leases", node.Handler()))
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(node.Status()) // fails only if the client has disconnected
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		writeMetrics(w, append(node.Metrics(), raftlease.Metric{
			Name: "orders_batches_total", Help: "Batches that this replica has processed.", Counter: true, Value: float64(worker.batches.Load()),
		}))
	})
	return mux
}

// writeMetrics writes the Prometheus text format, to keep this example free of dependencies. A service
// that uses the Prometheus client library registers the collector of integration/prometheus instead.
func writeMetrics(w io.Writer, metrics []raftlease.Metric) {
	families := map[string][]raftlease.Metric{}
	for _, m := range metrics {
		families[m.Name] = append(families[m.Name], m)
	}
	for _, name := range slices.Sorted(maps.Keys(families)) {
		first, kind := families[name][0], "gauge"
		if first.Distribution != nil {
			kind = "histogram"
		} else if first.Counter {
			kind = "counter"
		}
		fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s %s\n", name, first.Help, name, kind)
		for _, m := range families[name] {
			switch d := m.Distribution; {
			case d != nil:
				for _, bound := range slices.Sorted(maps.Keys(d.UpTo)) {
					fmt.Fprintf(w, "%s_bucket{le=\"%g\"} %d\n", name, bound, d.UpTo[bound])
				}
				fmt.Fprintf(w, "%[1]s_bucket{le=\"+Inf\"} %[2]d\n%[1]s_sum %[3]g\n%[1]s_count %[2]d\n", name, d.Count, d.Sum)
			case m.Label != "":
				fmt.Fprintf(w, "%s{%s=%q} %g\n", name, m.Label, m.Of, m.Value)
			default:
				fmt.Fprintf(w, "%s %g\n", name, m.Value)
			}
		}
	}
}
