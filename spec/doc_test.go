// Package spec holds a Promela model of the lease protocol, lease.pml, and the tests that make the model checker spin
// search it exhaustively within bounds.
//
// The tests show that, within those bounds, no order of events gives a lease two holders at once, and that spin finds a
// violation when any of the eighteen rules is left out. They prove nothing about the Go code: the table in README.md
// that maps each step to its code is maintained manually.
package spec
