// Package membership forms a cluster or joins one, decides which servers are members and which of
// them vote, and tracks their addresses. docs/design/membership.md and lifecycle.md have the safety
// arguments, and spec/membership has the models.
//
// # Terms
//
// A server is a Raft identity: one data directory with a random server ID, which the code calls its
// disk. An empty directory is always a new server, so a vote that was lost with a directory is never
// cast twice. The configured node ID is only a display name.
//
// A greeting is a discovery probe. Servers exchange greetings every few seconds, and a response
// tells the members and addresses that its sender knows. Addresses are not in the Raft log, so any
// number of servers can move to new addresses without a commit.
//
// A cluster is defined either by its founders, a fixed list of addresses, or by a cluster record in
// a registry. A place is the registry's identity for the volume that holds a data directory. To give
// a disk up is to mark it, so that the next start empties it and joins as a new server.
//
// # Life cycle
//
// A node calls [Membership.Enter] until it knows its cluster, starts Raft, and then runs
// [Membership.Keep]. When it closes, it calls [Membership.Leave] and, after Raft has stopped,
// [Membership.Retire]. Only the leader changes members and votes, in steps that package votes chooses.
//
// # Files
//
//   - State: membership.go, and book.go for the part that is stored.
//   - Entering: enter.go chooses between form.go (founders), enrol.go (registry), succeed.go (after
//     a restore or recovery) and deprecated.go (Join). tokens.go chooses a new cluster's first token.
//   - Discovery: greeting.go, round.go, standby.go (which keeps the traffic linear),
//     address.go (this node's own address) and locate.go (registry lookups).
//   - Running: keep.go is the loop. lead.go changes the membership, remove.go does so for an operator,
//     level.go raises the format level, and load.go moves leadership away from a node that is short of CPU.
//   - The cluster record: record.go writes it, relay.go does so through another member, and over.go
//     decides whether a cluster is permanently lost.
//   - Stopping: leave.go and retire.go.
//   - Reporting: health.go, advice.go (what a node waits for), settings.go (differences between
//     members), warnings.go (for the status) and silence.go (for the log).
package membership
