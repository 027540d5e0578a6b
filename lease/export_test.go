package lease

import "time"

// WithWallClock returns j for a replica whose wall clock is now.
func WithWallClock(j Job, now func() time.Time) Job {
	j.wallClock = now
	return j
}
