// Package nodetest runs clusters of real nodes with real disks inside a test: on loopback, or in
// virtual time on a network in memory. Set RAFTLEASE_TEST_LOG to see their logs.
package nodetest
