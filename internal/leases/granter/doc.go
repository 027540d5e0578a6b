// Package granter is the part of the leader that decides grants, renewals and expiries. A [Granter]
// serves exactly one Raft term. After that it rejects every request with [ErrNotExecuted].
//
// Deadlines exist only here, in memory, on a clock that never runs fast. The replicated state
// contains no times, and changes only through the log.
//
// # Guarantees
//
// docs/design/overview.md has the proofs.
//
//   - A grant lasts at least its TTL from each acquire or renewal (G3). After a leader change, every
//     grant gets its full TTL again.
//   - A renewal writes to the log only if it raises the TTL. Otherwise it moves the deadline, and
//     succeeds after a quorum check has shown that no later term has begun.
//   - A refusal also waits for a quorum check or a commit, so it never rests on stale state.
//   - A grant expires only when an Expire command is committed, in the term that decided it.
//
// # Files
//
//   - Life cycle: granter.go, and takeover.go for the grants of earlier terms.
//   - Requests: request.go defines them, and call.go tracks one until it has a result.
//   - Operations: acquire.go, acquire_all.go (AcquireAll), renew.go, write.go, read.go, handover.go
//     and abandon.go have one method per verb, which is called with the granter's lock held.
//   - State per name: lease_state.go has the deadline, and queue.go the wait queue. overload.go chooses
//     the next waiter, and expire.go ends grants.
//   - Making a result safe to return: quorum_check.go batches quorum checks, and proposer.go batches
//     commands into log entries.
//   - Limits and reporting: quota.go, metrics.go and leader_view.go (for the status page).
package granter
