// Package clock provides the two clocks that time a lease. The leader's clock must never run fast,
// and the holder's must never run slow, so that the holder's deadline always comes first.
//
// [Granter] is the leader's clock. It is Go's monotonic clock (CLOCK_MONOTONIC on Linux), which
// stops while the machine is suspended. That only makes leases longer.
//
// [Holder] is the holder's clock. It measures elapsed time on both CLOCK_BOOTTIME, which includes a
// suspend, and the wall clock, and uses the larger result. A forward jump of the wall clock can
// therefore cost a lease, and a backward jump has no effect. Systems other than Linux use Go's
// monotonic clock in place of CLOCK_BOOTTIME.
//
// Neither clock detects the pause of a whole virtual machine, which can stop all its clocks.
package clock

import "time"

// Reading is the value of a holder's clocks at one moment. Readings of different clocks, or of different boots, must
// not be compared. Processes exchange only durations, never readings.
type Reading struct {
	Boot time.Duration // time since a fixed moment before the process started; includes suspends if the system supports that
	Wall time.Duration // time since the Unix epoch
}

// Since returns the time from earlier to r on whichever of the two clocks has advanced more. It is never negative.
func (r Reading) Since(earlier Reading) time.Duration {
	return max(r.Boot-earlier.Boot, r.Wall-earlier.Wall, 0)
}

// Holder is a holder's clock: it may run fast, but never slow. Implementations are safe for concurrent use.
type Holder interface{ Now() Reading }

// System returns the machine's holder clock. In a testing/synctest bubble, its Wall reading is the bubble's virtual
// time.
func System() Holder { return system{} }

type system struct{}

func (system) Now() Reading {
	return Reading{Boot: boottime(), Wall: time.Duration(time.Now().UnixNano())}
}
