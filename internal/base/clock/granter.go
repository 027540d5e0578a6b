package clock

import "time"

// Granter is the leader's clock: it may run slow, but never fast. It returns the time since a fixed moment in this
// process, and is safe for concurrent use.
type Granter func() time.Duration

// Monotonic returns a Granter that reads Go's monotonic clock. In a testing/synctest bubble it reads virtual time.
func Monotonic() Granter {
	start := time.Now()
	return func() time.Duration { return time.Since(start) }
}
