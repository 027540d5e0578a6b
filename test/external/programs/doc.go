// Package programs runs the same programs with plain leases on every store, under contention, a partition and a stop.
// Package leasetest checks single calls. These tests judge a whole program by which replicas were working.
// The package also tests the recipe in docs/guides/readers-and-writer.md.
//
// Each of three replicas has its own store value. Nodes, clients and memstore run in virtual time. The SQL stores run
// in real time, with the defaults of sqlstore.Connect. A test skips if its database is not installed, and fails instead
// if CI is set.
package programs
