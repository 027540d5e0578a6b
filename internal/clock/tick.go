package clock

import (
	"math/rand/v2"
	"time"
)

// tickOffset keeps the ticks of this process apart from those of others.
var tickOffset = rand.N(time.Second)

// SinceTick returns the time from the last tick before t to t. The ticks of a process are period apart,
// and those of periods that divide each other coincide. No deadline may depend on them.
//
// A timer costs an idle Go process about ten thread wake-ups, however little it does, and timers that
// expire together share that cost. Periodic work should therefore run on ticks.
func SinceTick(t time.Time, period time.Duration) time.Duration {
	return time.Duration(uint64(t.UnixNano()+int64(tickOffset)) % uint64(period))
}

// UntilTick returns the time until the next tick, which is more than 0 and at most period.
func UntilTick(period time.Duration) time.Duration { return period - SinceTick(time.Now(), period) }
