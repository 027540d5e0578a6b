package clock

import "time"

// TimerDelay returns the delay for a timer that must fire no later than left from now on a holder's clock. When the
// timer fires, the caller must read that clock and set the timer again for what is left (rule 33).
//
// Linux has no timer on the raw clock, and a time daemon can slow all timers by a tenth. The delay is therefore an
// eighth shorter than left, until left is within the precision of a timer.
func TimerDelay(left time.Duration) time.Duration {
	if left <= time.Millisecond {
		return left
	}
	return left - left/8
}
