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
