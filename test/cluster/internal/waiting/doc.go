// Package waiting runs seeded loads on a lock or on permits in virtual time, and reports how many requests were served
// and how long each replica had to wait.
//
// Three replicas call lease.Run for one name. Requests arrive whether or not earlier ones have ended, each with a deadline
// or a MaxWait. In a third of the scenarios one replica instead has workers, which wait without a limit and ask again at once.
//
// A seed draws the store (embedded nodes, clients, or SQL with or without LISTEN), delays of up to 20 ms, the hold time,
// and a load of 50 to 400% of the capacity, which is spread unevenly over the replicas.
//
// The nodes, the clients and package sqlstore are the real ones. The network, the disks and the database server are
// models, and computation takes no time. The replicas share a process, and so its budget for early polls.
//
// The tests also run fixed loads on a cluster whose messages and writes take milliseconds: a spike, the order of
// waiters, and the time of a lock.
//
// tools/regressions copies this package into the released commits and compares the results. The package therefore
// uses only what all those commits have.
package waiting
