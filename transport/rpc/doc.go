// Package rpc is the client and the server of the services in
// proto/raftlease/v1: Connect over HTTP/2, so that any gRPC client, curl and a browser
// can speak to a node as well. The connections come from package transport, encrypted
// or not, and say who calls. What each role may call is decided here,
// and for which leases by the node (raftlease.Config.Rules).
//
// It promises that sizes are limited on both sides, that a peer which died
// without a word is noticed by pings, that an error detail survives the way, and
// that a call which never left this process can be told from one that may have
// arrived (NotSent). It does not know what the services mean.
package rpc

import "time"

const (
	// maxMessage is the largest answer. A list comes in pages far below.
	maxMessage = 8 << 20

	dialTimeout = 5 * time.Second
	pingAfter   = 5 * time.Second // of silence on a connection
	pingTimeout = 3 * time.Second
	idleTimeout = 2 * time.Minute
	// requestTimeout is how long a request may take to arrive, and an answer to be read, and
	// readTimeout how long a connection may take no byte.
	requestTimeout = 10 * time.Second
	readTimeout    = 10 * time.Second

	// lateTimeout is how long Server.Close waits for handlers that are still
	// busy after their contexts and their connections have ended.
	lateTimeout = time.Second

	// answerTimeout is how long clients have to read their last answers.
	answerTimeout = time.Second
	drainRound    = 100 * time.Millisecond

	// maxConns is how many connections a client may have to one node. It needs one; but
	// while there is none net/http opens one for every call that waits, and one that the
	// node is closing still counts.
	maxConns = 8

	// maxStreams is the number of calls under way on one connection; every
	// parked waiter is one. For more a client would open other connections, one for
	// each call that finds no place.
	maxStreams = 1 << 14
)
