// Package timing reports limits that correct code can miss on a busy machine, or in a rare order of goroutines: limits
// on real time, and on the number of elections. They fail a test only with RAFTLEASE_TEST_TIMING=strict, which the CI
// groups extended and scheduled set. Otherwise a missed limit is logged.
//
// Safety checks never use this package. That includes lower bounds, such as that a lease did not expire early.
package timing

import (
	"os"
	"testing"
	"time"
)

const variable = "RAFTLEASE_TEST_TIMING"

// hangLimit is far longer than any delay that a busy machine causes.
const hangLimit = time.Minute

// Strict reports whether the limits are enforced. It panics on an unknown setting, which would disable them unnoticed.
func Strict() bool {
	setting := os.Getenv(variable)
	if setting != "" && setting != "strict" {
		panic(variable + ` is "` + setting + `"; want "strict" or nothing`)
	}
	return setting == "strict"
}

// Errorf reports a missed limit. It fails t if the limits are enforced, and only logs the message otherwise.
func Errorf(t testing.TB, format string, args ...any) {
	t.Helper()
	if Strict() {
		t.Errorf(format, args...)
		return
	}
	t.Logf("fails with "+variable+"=strict: "+format, args...)
}

// Limit returns the time to allow for something that should take at most d. That is d if the limits are enforced.
// Otherwise it is a minute longer, and only ends a hang.
func Limit(d time.Duration) time.Duration {
	if Strict() {
		return d
	}
	return d + hangLimit
}
