// Package prometheus exports raftlease metrics to Prometheus.
//
// [New] returns a collector for the metrics of a node, which is one member of a Raft cluster:
//
//	registry.MustRegister(prometheus.New(node))
//
// [NewJobs] returns a collector for jobs, the functions that [lease.Run] and its variants run under
// a lease. It works with any store:
//
//	jobs := prometheus.NewJobs()
//	registry.MustRegister(jobs)
//	job := lease.Job{Name: "orders", Events: jobs.Events("orders")}
//
// [NewJobStatus] returns a collector for the stored state of the jobs of package jobs, such as their
// last success and next run:
//
//	registry.MustRegister(prometheus.NewJobStatus(store, ""))
//
// This package is a separate module, so that embedding a node does not add the Prometheus client
// library to a service. In the repository, docs/reference/metrics.md lists the metrics, and
// deploy/monitoring has a Grafana dashboard and alerting rules.
package prometheus
