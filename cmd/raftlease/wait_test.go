package main

// No test in this package may depend on the speed of the machine. In order of preference, a test:
//
//   - waits for a condition, with waitUntil;
//   - sets each TTL, timeout and grace period that must not expire to an hour;
//   - checks durations in virtual time, with testing/synctest;
//   - uses withGrowingLimit if a real timeout must expire, but not before some work has finished.

import (
	"testing"
	"time"
)

// hangTimeout is how long a test waits for anything before it fails. It is far longer than any step takes on a loaded
// machine.
const hangTimeout = 5 * time.Minute

// waitUntil polls done until it returns true. what describes the condition.
func waitUntil(t testing.TB, what string, done func() bool) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(hangTimeout); !done(); <-tick.C {
		if time.Now().After(end) {
			t.Fatalf("still waiting until %s after %v", what, hangTimeout)
		}
	}
}

// withGrowingLimit calls try with a time limit, such as a TTL, and doubles the limit until try returns nil. try should
// return an error only for a failure that a too short limit could explain. It must report all other failures to t,
// which ends the retries.
func withGrowingLimit(t testing.TB, limit time.Duration, try func(limit time.Duration) error) {
	t.Helper()
	for end := time.Now().Add(hangTimeout); ; limit *= 2 {
		err := try(limit)
		if err == nil || t.Failed() {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("even with a limit of %v: %v", limit, err)
		}
		t.Logf("a limit of %v was too short: %v", limit, err)
	}
}
