// Package architecture enforces the layering of raftlease. A table lists what each package may import, and
// the tests compare it with the import graph of the library and the command, on every supported system.
// Imports of test files are ignored, because they never reach a user's binary.
//
// Further tests check an embedding service's dependencies, and the links, tests and code that the manual cites.
package architecture
