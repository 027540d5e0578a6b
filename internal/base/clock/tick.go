package clock

import (
	"math/rand/v2"
	"time"
)

// tickOffset shifts the ticks of this process by a random amount, so that different processes do not wake at the same
// time.
var tickOffset = rand.N(time.Second)

// SinceTick returns how long before t the last tick occurred. Ticks are process-wide instants that are period apart. If
// one period is a multiple of another, their ticks coincide. No deadline may depend on ticks.
//
// A timer costs an idle Go process about ten thread wake-ups, however little it does, and timers that
// expire together share that cost. Periodic work should therefore run on ticks.
func SinceTick(t time.Time, period time.Duration) time.Duration {
	return time.Duration(uint64(t.UnixNano()+int64(tickOffset)) % uint64(period))
}

// UntilTick returns the time until the next tick, which is more than 0 and at most period.
func UntilTick(period time.Duration) time.Duration { return period - SinceTick(time.Now(), period) }
