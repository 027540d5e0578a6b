package prometheus_test

// This file compiles the code of the package overview that no other test has.

import (
	upstream "github.com/prometheus/client_golang/prometheus"

	"github.com/raftlease/raftlease/integration/prometheus"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func _(registry *upstream.Registry, runner *jobs.Runner) lease.Job {
	metrics := prometheus.NewJobs()
	registry.MustRegister(metrics)
	runner.OnResult(metrics.ObserveResult)
	job := lease.Job{Name: "orders", Events: metrics.Events("orders")}
	return job
}
