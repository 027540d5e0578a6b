// Package compare puts the SQL store and the Raft store through the same
// situations and measures what happens to a job: whether two held it at once, for
// how long, whether the token saved the resource, and for how long nobody could
// hold it. docs/COMPARISON.md has the table and what follows from it.
//
// In each situation two workers, which are processes, want one lease: a has it,
// and b asks for it all the time. They are the same on both stores and hold it by
// lease.Run. The stores are a PostgreSQL server of the test's own, and a cluster of
// three nodes, each a process. It is a module of its own because of the driver, and
// it has no code outside its tests.
package compare
