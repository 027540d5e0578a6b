// Package prometheus hands what raftlease counts to Prometheus: a node by New, and the jobs
// that run under leases, on any store, by Jobs. It is a module of its own, so that no
// service gets Prometheus' library by embedding a node.
//
//	registry.MustRegister(prometheus.New(node))
//
// deploy/monitoring has a dashboard for Grafana and rules for alerts.
package prometheus
