// Package rpc implements the client and the server of the services in proto/raftlease/v1.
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
// mapping of protobuf: tokens are numbers, and durations are milliseconds.
//
// # Guarantees
//
// Both sides limit the size of messages, and detect a dead peer with pings.
package rpc

import "time"

const (
	// maxMessageSize limits a response. The pages of a list are far smaller.
	maxMessageSize = 8 << 20

	dialTimeout = 5 * time.Second
	pingAfter   = 5 * time.Second // of silence on a connection
	pingTimeout = 3 * time.Second
	idleTimeout = 2 * time.Minute
	// requestTimeout is how long a request may take to arrive, and a response to be read. writeStallTimeout is how
	// long a connection may accept no bytes.
	requestTimeout    = 10 * time.Second
	writeStallTimeout = 10 * time.Second

	// handlerExitTimeout is how long Server.Close waits for handlers that are still running after their contexts
	// and their connections have ended.
	handlerExitTimeout = time.Second

	// drainTimeout is how long clients have to read their last responses.
	drainTimeout      = time.Second
	drainPollInterval = 100 * time.Millisecond

	// maxConns limits a client's connections to one node. The client needs only one. But until it has one, net/http
	// dials for every waiting call, and a connection that the node is closing still counts.
	maxConns = 8

	// maxStreams limits the calls in flight on one connection; every waiting acquire is one. Beyond that, a client
	// would open another connection for each further call.
	maxStreams = 1 << 14
)
