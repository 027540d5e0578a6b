// Package prometheus exports raftlease metrics to Prometheus.
//
// Start with [NewJobStatus], the collector for the stored state of the jobs of package jobs, such as their problems,
// last success and next run. It works with any store:
//
//	registry.MustRegister(prometheus.NewJobStatus(store, ""))
//
// [New] returns a collector for the metrics of a node, which is one member of a Raft cluster:
//
//	registry.MustRegister(prometheus.New(node))
//
// [NewJobs] returns a collector for what happens in this process: the durations and start delays of a runner's jobs,
// and the events of the functions that [lease.Run] and its variants run under a lease:
//
//	metrics := prometheus.NewJobs()
//	registry.MustRegister(metrics)
//	runner.OnResult(metrics.ObserveResult)
//	job := lease.Job{Name: "orders", Events: metrics.Events("orders")}
//
// This package is a separate module, so that embedding a node does not add the Prometheus client
// library to a service. In the repository, docs/reference/metrics.md lists the metrics, and
// deploy/monitoring has a Grafana dashboard and alerting rules.
package prometheus
