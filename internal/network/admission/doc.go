// Package admission limits the connections, memory and CPU time that peers can consume.
//
// At a limit, [Conns], [AcceptQueue] and [Bytes] evict the oldest or idlest occupant instead of rejecting
// the newcomer, so a flood mostly evicts itself. An [IdleQueue] delays client work until a processor is
// free, and a [Conn] on which a lease was granted or renewed goes ahead of other clients. Package
// httplimit limits HTTP calls.
//
// These limits protect availability only: they keep renewals flowing under overload, and no guarantee depends on them.
// There is no rate limit. docs/reference/limits.md lists the values, SECURITY.md the floods that can still cost leases,
// and test/overload what fails without each mechanism.
//
// # Reasons
//
//   - Each kind of call has its own limit, so that waiters, watches and large reads cannot exclude renewals.
//   - Clients wait for an idle processor because Go has no priorities, so renewals would otherwise queue behind a
//     flood.
//   - Priority belongs to connections because a request is unknown until it has been read.
//   - Source addresses take turns in the [AcceptQueue], so that a vote request does not wait behind a flood. For an
//     address with more than 64 waiting connections, the newest goes first.
//
// Each grant or renewal lets its connection skip the queue with one call of up to 1 KiB, and a connection can save up
// 16 such calls. Its further calls queue behind other holders.
//
// A node also paces its own bursts. After a leader change, its waiters return to the leader in small batches (package
// replica). A snapshot pauses for two thirds of its duration. Discovery opens one connection per millisecond after the
// first 16.
package admission
