// Package sim runs a whole cluster in one process and in virtual time. The nodes are real, including Raft, the
// state machine, the granter and the renewal loop. The network, DNS, disks and clocks are simulated in memory, and
// fail on purpose.
//
// A run is derived from its seed, which determines the kinds of faults, when and where they occur, and what the
// holders do. The last faults are held for a while, with a majority connected. Then all faults are repaired, and the
// cluster must make progress. Package oracle checks what holders and callers observed. Each run requires that:
//
//   - no two holders overlap on the reference clock, and tokens increase;
//   - an owner that repeats its wait for a permit gets only one;
//   - a grant that has failed Check never passes it again;
//   - each name's history is linearizable, as checked by Porcupine, and the grant of a crashed holder lasts for its TTL;
//   - whenever the conditions of G9 hold, the majority grants a lease on each of its nodes within the bound, and
//     keeps doing so after a disk stall has ended;
//   - some node obtains a grant while the faults are held;
//   - under one leader, an acquire that is executed late leaves no grant that no caller has;
//   - every call returns soon after its context ends;
//   - replicas have the same state after every entry, and their logs satisfy Raft's invariants after every write;
//   - the cluster record covers the final tokens and TTLs;
//   - no goroutine leaks.
//
// One run in five has only harmless faults, and also checks latency. About one in twelve has a steady load, a distant
// member and the snapshot settings of production, so that a failover would show a member that has fallen behind.
//
// The suite fails if the conditions of a bound never lasted as long as that bound. The simulation avoids the known ways
// to get a second cluster (docs/design/lifecycle.md). Its scheduling delay slows messages and disk writes, but not timers.
//
// The simulation uses these terms:
//
//   - The world is the state of one run. Its clock is the reference clock.
//   - A machine has a clock, a disk and an address, and outlives the processes on it.
//   - A process is one run of a program: a node or a client, and the holders that call it.
//   - A guest is a machine that joins after the cluster has formed, and may be removed again.
//   - A fault is something that the simulation does to the cluster. Harmless faults break nothing.
//   - A violation is a failed check.
//
// A simulated crash cannot end goroutines. Instead, the process is cut off from everything that outlives it: its
// connections are reset, its disk continues as a copy of the durable contents, and its holders no longer count as
// holding anything. Its remaining goroutines cannot affect the rest of the world.
package sim
