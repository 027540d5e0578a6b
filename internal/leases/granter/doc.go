// Package granter is the part of the leader that decides grants, renewals and expiries. A [Granter]
// serves exactly one Raft term. After that it rejects every request with [ErrNotExecuted].
//
// Deadlines exist only here, in memory, on a clock that never runs fast. The replicated state
// contains no times, and changes only through the log.
//
// # Guarantees
//
// spec/protocol.md has the proofs.
//
//   - A grant lasts at least its TTL from each acquire or renewal (G3). After a leader change, every
//     grant gets its full TTL again.
//   - A renewal writes to the log only if it raises the TTL. Otherwise it moves the deadline, and
//     succeeds after a quorum check has shown that no later term has begun.
//   - A refusal also waits for a quorum check or a commit, so it never rests on stale state.
//   - A grant expires only when an Expire command is committed, in the term that decided it.
//
// # Wait queues
//
// A blocking acquire waits in a queue. The next waiter's Acquire goes into the same entry as the release or expiry, so
// a lease changes hands in one commit. The queues are not replicated, so waiters queue again after a leader change.
//
// The response reports the queue time, and the holder counts its TTL from its send time plus the queue time. Nodes
// measure it on clocks that never run fast, so the holder still stops first. If drift or slew during a long wait has
// cost a quarter of the TTL, AcquireWait renews the grant before it returns.
//
// A cancellation removes the waiter. If its grant is already being committed, the granter ends that grant. If the
// response is already in flight, the follower or client abandons the call by its ID (abandon.go).
//
// A waiter for a set of names is in one queue at a time, and holds none of them: holding some could deadlock, and waiting
// in several queues would block the waiters behind. The waiters for any permit of a semaphore share one queue, its pool.
//
// # Batching and paging
//
// Every commit costs a flush, so the granter packs all pending commands into one entry, up to 512 commands or 64 KiB.
// While an entry is in flight, only full entries follow it, up to four in total.
//
// Lists are paged at 1,024 leases or 128 KiB, which bounds the delay of a renewal on the same connection. Each page is
// linearizable on its own.
//
// # Files
//
//   - Life cycle: granter.go, and takeover.go for the grants of earlier terms.
//   - Requests: request.go defines them, and call.go tracks one until it has a result.
//   - Operations: acquire.go, acquire_all.go, await_all.go, await_permit.go, renew.go, write.go, read.go,
//     handover.go and abandon.go have one method per verb, which is called with the granter's lock held.
//   - State per name: lease_state.go has the deadline, and queue.go the wait queue. overload.go chooses
//     the next waiter, and expire.go ends grants.
//   - Making a result safe to return: quorum_check.go batches quorum checks, and proposer.go batches
//     commands into log entries.
//   - Limits and reporting: quota.go, metrics.go and leader_view.go (for the status page).
package granter
