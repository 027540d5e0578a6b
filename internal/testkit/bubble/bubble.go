// Package bubble works around a crash of the race detector. Every package whose tests use testing/synctest imports
// it for its side effect.
//
// In Go 1.26, two threads may run a bubble's timers concurrently while the race detector treats them as one, which
// occasionally crashes the process (golang/go#78156, fixed in Go 1.27). This package therefore limits such builds
// to one processor.
package bubble
