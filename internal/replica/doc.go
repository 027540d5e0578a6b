// Package replica runs hashicorp/raft for one node. It tracks the leader, routes each lease
// operation to it, and runs a granter for every term in which this node is the leader. Package
// membership decides which servers are members and knows their addresses.
//
// The safety of leases depends on three properties of this package. docs/DESIGN.md has the numbered
// rules and the proofs.
//
//   - A granter serves only after an entry of its own term has been applied (rule 3), and only while
//     this node is the Raft leader of that term.
//   - A quorum check, which the code calls a confirm round, counts the voters of one configuration,
//     and only their responses to requests that were sent after the check began (rules 1 and 14).
//   - An operation is retried until it has a result. The holder's lease time starts before the
//     attempt that produced the result (rule 6).
//
// # Files
//
//   - Life cycle and state: replica.go, leader.go, members.go and log.go (Raft's logger).
//   - Operations: operation.go retries one, here.go executes one attempt, waiters.go paces blocking
//     acquires, and repeat.go retries other calls to the leader.
//   - Leading: term.go starts and stops granters, confirm.go is the quorum check, ceiling.go keeps
//     TTLs within the bound in the cluster record, and transfer.go and disk.go transfer leadership.
package replica
