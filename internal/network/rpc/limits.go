package rpc

import "time"

const (
	// maxMessageSize limits a response. The pages of a list are far smaller.
	maxMessageSize = 8 << 20

	dialTimeout        = 5 * time.Second
	idleTimeBeforePing = 5 * time.Second // send a ping after a connection has been silent this long
	pingTimeout        = 3 * time.Second
	idleTimeout        = 2 * time.Minute
	// requestTimeout is how long a request may take to arrive, and how long a caller may take to read a response.
	// writeStallTimeout is how long a write may make no progress.
	requestTimeout    = 10 * time.Second
	writeStallTimeout = 10 * time.Second

	// handlerExitTimeout is how long Server.Close waits for handlers that are still running after their contexts
	// and their connections have ended.
	handlerExitTimeout = time.Second

	// drainTimeout is how long clients have to read their last responses.
	drainTimeout      = time.Second
	drainPollInterval = 100 * time.Millisecond

	// maxConnsPerNode limits a client's connections to one node. One connection is enough, but the limit must be
	// higher, because a connection that the node is closing still counts. Without a limit, net/http would dial for
	// every waiting call until the first connection is open.
	maxConnsPerNode = 8

	// maxStreams limits the calls in flight on one connection, including waiting acquires. It is high because a client
	// at this limit opens another connection for each further call.
	maxStreams = 1 << 14
)
