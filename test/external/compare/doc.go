// Package compare injects the same faults into the SQL store and the Raft store and measures the
// effect on a job: whether two workers held it at once and for how long, whether the fencing token
// protected the resource, and how long the job had no holder. docs/guides/choosing-a-store.md has the results.
//
// In each scenario two worker processes compete for one lease with lease.Run: a holds it, and b
// keeps trying to acquire it. The workers are identical on both stores. The stores are a private
// PostgreSQL server and a cluster of three node processes.
//
// Further scenarios show whether a nightly job that has finished runs again after a failover or a restore.
package compare
