// Package goroutines counts goroutines for tests that limit their number.
package goroutines

import "runtime"

// Count returns the number of goroutines in the process.
//
// runtime.NumGoroutine does not suit an assertion. It also counts ended goroutines while the scheduler or the garbage
// collector moves them between free lists, and there can be thousands of those.
func Count() int {
	// Given room for a record, the profiler counts while the world is stopped.
	n, _ := runtime.GoroutineProfile(make([]runtime.StackRecord, 1))
	return n
}
