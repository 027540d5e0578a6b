// Package admission limits the connections, memory and CPU time that peers can consume.
//
// At a limit, [Conns], [AcceptQueue] and [Bytes] evict the oldest or idlest occupant instead of rejecting
// the newcomer, so a flood mostly evicts itself. An [IdleQueue] delays client work until a processor is
// free, and a [Conn] on which a lease was granted or renewed goes ahead of other clients. Package
// httplimit limits HTTP calls.
//
// These limits protect availability only: they keep renewals flowing under overload, and no guarantee depends on them.
// There is no rate limit. docs/reference/limits.md lists the values, SECURITY.md the main floods that can still cost
// leases, and test/overload what fails without each mechanism.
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
//
// # Links
//
// A link is the multiplexed connection that a busy Go client opens in addition to HTTP. On its links, a member accepts
// 512 renewals and releases, 512 acquires, and 32,768 waiting acquires at a time. At those limits, the client uses
// HTTP. A waiting acquire takes far less memory on a link than over HTTP.
//
// A Go client sends each member at most 256 acquires at a time, 256 renewals, and 256 releases and puts together. It
// does not limit its reads or its waiting acquires.
//
// # Further floods that can cost leases
//
//   - Connections beyond the node's limit, from the address of a holder. The holder's idle connection can be evicted,
//     and its new one has no priority. A firewall helps.
//   - Valid renewals mixed into a flood, while a holder sends many other calls on the connection of its renewals. The
//     holder queues behind the flood, unless it has its own client.
//   - Any flood, while many holders connect over HTTP from one address, as behind a proxy. Only 64 connections from one
//     address have priority, and the others queue with the flood.
//   - Renewals, releases or status calls that reach the limit on urgent HTTP calls, with client credentials. The member
//     rejects renewals over HTTP, and holders must use another member.
//
// A link keeps a client's renewals apart from other calls, so the last three floods do not affect a client that has
// one. The client falls back to HTTP if a proxy blocks the link, or if a flood has reached the node's limit on links.
package admission
