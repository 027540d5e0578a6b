// Package poll lets a test wait for a condition that no channel announces.
package poll

import (
	"testing"
	"time"
)

// Every returns a function that calls ok at the given interval until it returns true. If that takes longer than limit,
// the function calls each onTimeout, which can log the state, and ends the test. what names the condition in that
// failure. In a synctest bubble, both durations are virtual.
func Every(interval, limit time.Duration) func(t testing.TB, what string, ok func() bool, onTimeout ...func()) {
	return func(t testing.TB, what string, ok func() bool, onTimeout ...func()) {
		t.Helper()
		for began := time.Now(); !ok(); time.Sleep(interval) {
			if time.Since(began) > limit {
				for _, f := range onTimeout {
					f()
				}
				t.Fatalf("timed out after %v waiting until: %s", limit, what)
			}
		}
	}
}
