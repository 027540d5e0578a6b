package membership

// This file describes how a cluster forms, and how another one replaces it. The files that it names have the details.
// docs/design/lifecycle.md lists the cases that these rules cannot cover.
//
// # Forming from a list of founders
//
// The founder whose address sorts first forms the cluster once all founders are empty (resolve_founders.go).
//
// If all founders have lost their disks, a standby may have the last copy of the data. Their new cluster therefore grants
// nothing while a node with the data of another cluster probes it. That needs the wait before the first grant, so it does
// not hold on loopback. A node that has discarded its data as a member forms no cluster until its files are moved away.
//
// # Forming from a registry
//
// A registry stores one cluster record, and updates it by compare-and-swap. A node that finds no record and no running
// cluster writes one that names itself, and forms the cluster alone. The others join.
//
// The leader records each change of voters before making it, with both the old and the new set, and drops the old set
// after the commit. The record therefore names every server that an election could need. A cluster is lost when no
// recorded set has a majority that can return (resolve_lost.go). A disk is gone when the platform or an operator says so,
// or when its volume holds a new server. Silence never counts.
//
// The record itself can be wrong:
//
//   - If it was deleted or rolled back, the leader rewrites it. Until then, the cluster is not lost while a running member
//     knows a majority of voters that can return.
//   - If it is missing from a table, or while other replicas are silent, a new node waits 8 s for a leader to rewrite it.
//   - If it names an unrelated cluster without a leader, the cluster logs this and continues without a record.
//   - If it names an unrelated cluster with a leader, the node stops and keeps its data, so a rolling update halts at its
//     first replica.
//
// Successive clusters of one service share an origin, by which nodes and clients recognize them. A new cluster of founders
// has a new origin.
//
// # A directory that returns
//
// An ephemeral directory may return after it was declared lost, so its node checks before it starts Raft
// (resolve_ephemeral.go). If the record names an unrelated cluster, the node waits until an operator deletes the record or
// moves the directory's files away. A missing or rolled-back record does not delay it.
//
// A node with a persistent disk, or in Kubernetes, starts even if it cannot read the record within 1 s, so that a restart
// does not depend on the registry. It can then run beside a replacement.
//
// # Replacing a lost cluster
//
// A replacement knows neither the old grants nor the old tokens. It waits for the TTL in the record, which no live grant
// exceeds (record.go). If the only voter leaves permanently, its final record has the longest live TTL, which may be zero.
// A cluster without a known predecessor waits for the default TTL (membership_grant_delay.go).
//
// The first token comes from the clock, in units of 10 µs since 2026, and from the record (record_tokens.go). If the record
// has no token, the replacement starts above generation × 2^40, which can be months ahead of the clock.
//
// After a stop of all voters, the leader raises the counter to the token line (record_token_line.go). If the clocks or the
// registry are not ready, it grants from the old counter until they are. Each attempt can delay a new leader by a second
// while the registry hangs.
//
// # Saved data
//
// When all replicas leave permanently, the votes pass to one of them. Its log is complete, because nothing can be committed
// without it. It puts an encrypted copy of the lease data, without grants, into its final record (resolve_saved_data.go).
// An only voter without a persistent volume saves at every stop, because it may have been evicted.
//
// There is no periodic copy, because stale data would silently move checkpoints back, undo pauses and repeat scheduled runs.
//
// # Restore and recovery
//
// A restore creates a data directory whose server is the only voter of a new cluster (package backup). All grants end,
// because names may have changed hands since the copy was made. Clients continue, and their old tokens are rejected.
//
//   - Without a record, the new cluster does not grant while both the clock and Config.FirstToken are behind the saved counter.
//   - Old servers cannot vote, because connections are bound to a cluster ID. They discard their data when they learn of the
//     replacement. resolve_restore.go says when the new cluster may start beside them.
//   - Founders ask only each other, so a restored node starts only at a founder's address. A founder that discards its data
//     for a successor in which no founder is a member joins that successor. It forms no cluster until it gets other founders,
//     or its directory is emptied again. Until it is admitted, other clusters ignore it.
//
// Even a healthy majority yields to a successor, and only keeps a backup. It cannot tell a mistake from a deliberate
// replacement that it has missed, or moved volumes from old copies. A rule that resisted mistakes would give two holders,
// repeated tokens or lost data in those other cases.
