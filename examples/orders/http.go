package main

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/raftlease/raftlease"
	exporter "github.com/raftlease/raftlease/integration/prometheus"
)

// routes returns the HTTP API of a replica. It needs no lease, so every replica serves it. migrated is closed when the
// start-up tasks have succeeded.
func routes(node *raftlease.Node, worker *worker, migrated <-chan struct{}) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "Replica %s has processed %d batches. See /leases/, /status and /metrics.\n", node.ID(), worker.batches.Load())
	})
	// The status page and the node's probes. They have no authentication: keep them off the public internet.
	mux.Handle("/leases/", http.StripPrefix("/leases", node.Handler()))
	mux.HandleFunc("GET /ready", func(w http.ResponseWriter, _ *http.Request) { serveReadiness(w, node, migrated) })
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(node.Status()) // fails only if the client has disconnected
	})

	registry := prometheus.NewRegistry()
	registry.MustRegister(exporter.New(node), exporter.NewJobStatus(node, ""), worker.metrics)
	registry.MustRegister(prometheus.NewCounterFunc(
		prometheus.CounterOpts{Name: "orders_batches_total", Help: "Batches that this replica has processed."},
		func() float64 { return float64(worker.batches.Load()) }))
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return mux
}

// serveReadiness responds to the readiness probe. A release whose migration fails never becomes ready, so its rollout
// stops and the old replicas keep running the jobs. A replica that is ready stays so while the cluster has no leader.
func serveReadiness(w http.ResponseWriter, node *raftlease.Node, migrated <-chan struct{}) {
	select {
	case <-node.Done():
		http.Error(w, "the node has stopped", http.StatusServiceUnavailable)
		return
	default:
	}
	select {
	case <-migrated:
		fmt.Fprintln(w, "ok")
	default:
		http.Error(w, `waiting for the migration: see "raftlease jobs show migrate"`, http.StatusServiceUnavailable)
	}
}
