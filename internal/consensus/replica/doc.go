// Package replica runs the Raft server of one node. It tracks the leader, routes each lease operation to it, and runs a
// granter for every term in which this node is the leader. Package raftshim wraps hashicorp/raft, and package
// membership decides which servers are members and knows their addresses.
//
// An operation is one lease request, from its start to its result. It consists of one or more attempts, each sent to
// the leader of that moment. A server serves while it is the Raft leader and its granter is running.
//
// The safety of leases depends on three properties of this package. spec/protocol.md has the numbered
// rules and the proofs.
//
//   - A granter serves only after an entry of its own term has been applied (rule 3), and only while
//     this node is the Raft leader of that term.
//   - A quorum check counts the voters of one configuration, and only their responses to requests that were sent
//     after the check began (rules 1 and 14).
//   - An operation is retried until it has a result. The holder's lease time starts before the
//     attempt that produced the result (rule 6).
//
// # Files
//
//   - Life cycle and state: replica.go, raft.go (the connection to package raftshim), leader.go, members.go and
//     log.go (raft's logger).
//   - Operations: operation.go retries one, attempt.go executes one attempt, waiters.go paces blocking acquires, and
//     retry.go retries other calls to the leader.
//   - Leading: term.go starts and stops granters, quorum_check.go confirms the leadership, ttl_ceiling.go keeps TTLs
//     within the bound in the cluster record, and transfer.go and disk.go transfer leadership.
package replica
