package clock

import "time"

// Virtual reports whether the caller may be in a testing/synctest bubble, whose timers and channels must not be used
// from outside. Time in a bubble has no monotonic reading and begins in the year 2000. Virtual returns true if it sees
// either of these signs, so it also returns true on a machine whose date was never set.
func Virtual() bool {
	now := time.Now()
	return now == now.Round(0) || now.Year() < 2025 // == compares the monotonic reading, which Round strips
}
