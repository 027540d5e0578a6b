// Package clock provides the two clocks that time a lease. The leader's clock must never run fast,
// and the holder's must never run slow, so that the holder's deadline always comes first.
//
// A time daemon corrects an offset by slewing: it changes the rate of the machine's clocks and
// timers, in the case of chrony by up to a twelfth. Only the raw clock, CLOCK_MONOTONIC_RAW, is
// exempt. Nothing corrects the errors of that clock, so it is used only in addition to the others.
//
// [Granter] is the leader's clock. It follows the slower of Go's monotonic clock and the raw clock.
// Both stop while the machine is suspended, which only makes leases longer.
//
// [Holder] is the holder's clock. It measures elapsed time on CLOCK_BOOTTIME, which includes a
// suspend, on the wall clock and on the raw clock, and uses the largest result. A forward jump of the
// wall clock can therefore cost a lease, and a backward jump has no effect.
//
// Systems other than Linux use no raw clock, and Go's monotonic clock in place of CLOCK_BOOTTIME.
//
// Neither clock detects the pause of a whole virtual machine, which can stop all its clocks.
package clock

import "time"

// Reading is the value of a holder's clocks at one moment. Readings of different clocks, or of different boots, must
// not be compared. Processes exchange only durations, never readings.
type Reading struct {
	Boot time.Duration // time since a fixed moment before the process started; includes suspends if the system supports that
	Wall time.Duration // time since the Unix epoch
	Raw  time.Duration // the raw clock plus the length of all suspends; zero if there is no raw clock
}

// Since returns the time from earlier to r on whichever clock has advanced most. It is never negative.
func (r Reading) Since(earlier Reading) time.Duration {
	return max(r.Boot-earlier.Boot, r.Wall-earlier.Wall, r.Raw-earlier.Raw, 0)
}

// Holder is a holder's clock: it may run fast, but never slow. Implementations are safe for concurrent use.
type Holder interface{ Now() Reading }

// System returns the machine's holder clock. In a testing/synctest bubble, its Wall reading is the bubble's virtual
// time.
func System() Holder { return system{} }

type system struct{}

var (
	processStart = time.Now()
	systemLead   = leadMeter{monotonic: func() time.Duration { return time.Since(processStart) }, raw: rawTime}
)

func (system) Now() Reading { return readSystem(&systemLead) }

// readSystem reads the machine's clocks. The boot clock is slewed exactly as the monotonic clock is, so without the lead
// it is a raw clock that counts suspends (rule 31).
func readSystem(meter *leadMeter) Reading {
	boot, now := boottime(), time.Now()
	r := Reading{Boot: boot, Wall: time.Duration(now.UnixNano())}
	if inBubble(now) {
		return r
	}
	if l := meter.measure(now.Sub(processStart)); l != nil {
		r.Raw = boot - l.low
	}
	return r
}
