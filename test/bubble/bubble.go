// Package bubble is imported, for its effect alone, by every package whose tests use
// testing/synctest.
//
// In a bubble of Go 1.26 two threads may run timers at once, and for the race detector
// both are one: now and then it ends the process (golang/go#78156, mended in Go 1.27).
// With one processor no two threads run Go code at once.
package bubble
