// Package rig runs a replicated service as real processes, for the rehearsals in test/external.
//
// A replica is the test binary itself: [Main] opens its store and calls the rehearsal's function, which announces its work
// with [Report]. The test controls the replicas through a [Service], and counts their work in a [Ledger].
//
// The package is also compiled into earlier releases, so it uses only the public API of the library.
package rig
