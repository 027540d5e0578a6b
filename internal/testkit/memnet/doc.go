// Package memnet is an in-memory [transport.Network] with fault injection, for tests.
//
// Call [New], and give each simulated host its view of the network from [Network.Host]. Then inject
// faults with [Network.SetLink] and [Network.Crash]. A link is one direction of the path between two
// hosts, and a message is the data of one Write. A [Link] can delay or lose messages, limit bandwidth,
// or be cut to simulate a network partition.
//
// Connections behave like TCP: bytes arrive in order or not at all. A lost message therefore resets its
// connection, and data written during a partition is delivered when the partition heals.
//
// The package works in a [testing/synctest] bubble. It uses only the clock of package time, has no
// background goroutines, and never blocks while it holds a lock.
package memnet
