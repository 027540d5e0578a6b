// Package transport is everything a node says over the network: one port that
// carries raft's own stream, the members' link and HTTP, the handshake that opens
// the first two, and the raft.Transport built on it.
//
// It promises that a connection reaches raft or the link only after both ends
// agreed on the cluster and on who is who, that nobody
// who keeps silent holds a place for long, and that Close leaves no connection
// and no goroutine behind. Every byte goes through a Network, so that a
// simulation over transport/memnet runs the same code as TCP.
//
// With Credentials all of it is encrypted, and only a proven member reaches raft and the
// link. Which member that is, it says itself: the handshake has the ids of both. Without
// Credentials anybody who reaches the port can speak as a member. That is why Listen
// accepts only loopback addresses then, unless Insecure is set.
package transport
