// Package backup keeps the state of a cluster in a file, and begins a new cluster with
// one: with that of such a file, or with that of a disk which survived its cluster.
//
// Both are one operation, and the only one: a state never gets into a cluster that exists.
// So nobody has to say what happens to the leases that are granted there.
package backup
