package clitest

import (
	"testing"
	"time"
)

// HangTimeout is how long a test waits for anything before it fails. It is far longer than any step takes on a loaded
// machine.
const HangTimeout = 5 * time.Minute

// WaitUntil polls done until it returns true. what describes the condition.
func WaitUntil(t testing.TB, what string, done func() bool) {
	t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(HangTimeout); !done(); <-tick.C {
		if time.Now().After(end) {
			t.Fatalf("still waiting until %s after %v", what, HangTimeout)
		}
	}
}

// WithGrowingLimit calls try with a time limit, such as a TTL, and doubles the limit until try returns nil. try should
// return an error only for a failure that a too short limit could explain. It must report all other failures to t,
// which ends the retries.
func WithGrowingLimit(t testing.TB, limit time.Duration, try func(limit time.Duration) error) {
	t.Helper()
	for end := time.Now().Add(HangTimeout); ; limit *= 2 {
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
