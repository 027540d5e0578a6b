// Package sim runs a whole cluster in one process and in virtual time: real nodes,
// real raft, the real state machine, granter and renewer, on a network, disks and
// clocks in memory that fail on purpose.
//
// A run is drawn from its seed: which kinds of faults there are, when and where,
// and what the holders do. Faults end after some time; then everything is mended
// and the cluster has to make progress. What holders and callers saw goes to
// package oracle. Raft's own invariants are checked at every disk write and at every
// applied entry, and the availability guarantee after every fault.
//
// A crash cannot end goroutines. Instead the process is cut off from everything
// that outlives it: its connections are reset, its disk goes on as the copy that
// was durable, its holders believe in nothing any more; what still runs of it
// reaches nobody.
package sim
