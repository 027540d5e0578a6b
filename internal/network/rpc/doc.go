// Package rpc implements the client and the server of the services in raftlease's [protobuf schema].
//
// It is plumbing. Go programs should use package client, which adds discovery, retries and failover,
// and raftlease.Open starts the server. To make single calls with the generated protobuf types, call
// [NewClients] and then [Clients.Lease] or [Clients.Cluster].
//
// The protocol is Connect, so a node also serves gRPC clients, curl and browsers. Connections come from
// package transport, with or without TLS, and carry the caller's authenticated role. This package
// decides which procedures each role may call. The node decides which leases a client may use
// (raftlease.Config.Rules), and implements the services.
//
// # Calling a node
//
// [Clients] connects through a [Dialer]. [Clients.OneCluster] returns a [Cluster], which pins the
// clients to the first cluster that responds; see also [OfOwnCluster] and [IsOtherCluster].
//
// [Detail] returns the structured error that a node sent. [NotSent] reports that a call never left this
// process, and so was not executed. If neither applies to an error, the outcome of the call is unknown.
//
// # Serving
//
// [NewServer] creates a [Server] from a [ServerConfig]. Handlers use [Caller] to identify the caller,
// [Timeout] to get the time left, and [Error] to return a structured error. [Use] reports the load on
// one of the server's limits.
//
// # JSON
//
// [MarshalJSON] and [ErrorJSON] produce the JSON of the HTTP API, which differs from the standard
// mapping of protobuf: tokens are numbers, and durations are milliseconds. A generated client that
// requires the standard mapping must therefore use the binary encoding.
//
// # Guarantees
//
// Both sides limit the size of messages, and detect a dead peer with pings.
//
// # A client's connections
//
// A Go client stays with one member and keeps a Follow call open there. The member responds when addresses change, so
// even an idle client follows a rollout that replaces every member. Configured addresses are never removed. A member
// that reaches no leader for 4 s ends the watches of Go clients, which move to a member that has one.
//
// A busy client opens two links: one for acquires and releases, and one for renewals, so that other calls cannot use up
// their priority. It falls back to HTTP if a proxy refuses the upgrade.
//
// [protobuf schema]: https://github.com/raftlease/raftlease/tree/main/proto/raftlease/v1
package rpc
