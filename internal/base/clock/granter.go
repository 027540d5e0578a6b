package clock

import (
	"sync"
	"time"
)

// Granter is the leader's clock: it may run slow, but never fast. It returns the time since a fixed moment in this
// process, and is safe for concurrent use.
type Granter func() time.Duration

// Monotonic returns a Granter that follows the slower of Go's monotonic clock and the raw clock. In a testing/synctest
// bubble and in the Go playground it reads only virtual time, because the raw clock does not advance with that.
func Monotonic() Granter { return monotonicWith(rawTime) }

func monotonicWith(raw func() (time.Duration, bool)) Granter {
	start := time.Now()
	monotonic := func() time.Duration { return time.Since(start) }
	if inBubble(start) || start.Year() == playgroundYear {
		return monotonic
	}
	slower := Slower(monotonic, raw)
	return func() time.Duration {
		if inBubble(time.Now()) { // a test may create its store before it enters the bubble
			return monotonic()
		}
		return slower()
	}
}

// Slower returns a Granter that runs at the rate of whichever clock is slower at the time (rule 32). raw returns false
// if it cannot be read.
//
// No interval is longer on the result than on monotonic, so a wrong raw clock can only delay an expiry. No interval
// is longer than on raw either, apart from the error that rawReadInterval describes.
//
// The smaller of the two total times would not do: a clock that has fallen behind could then run fast until it has
// caught up.
func Slower(monotonic func() time.Duration, raw func() (time.Duration, bool)) Granter {
	return (&slowerClock{meter: leadMeter{monotonic: monotonic, raw: raw}}).now
}

// slowerClock is the monotonic clock minus all that it has ever gained on the raw clock.
type slowerClock struct {
	meter leadMeter

	mu      sync.Mutex // held while the clocks are read, to keep the readings in order
	hasLead bool
	lead    time.Duration // the monotonic clock minus the raw clock
	gained  time.Duration // the sum of all increases of lead
	latest  time.Duration // the latest result
}

func (c *slowerClock) now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.meter.monotonic()
	if l := c.meter.measure(now); l != nil {
		now = max(now, l.readAt)
		c.updateLead(l.low, l.high)
	}
	c.latest = max(c.latest, now-c.gained)
	return c.latest
}

// updateLead records that the lead is now between low and high. It moves c.lead no further than that requires.
// Otherwise the jitter of the readings would add up in c.gained, and a busy leader's clock would run slow.
func (c *slowerClock) updateLead(low, high time.Duration) {
	if !c.hasLead {
		c.lead, c.hasLead = low, true
	}
	c.gained += max(low-c.lead, 0)
	c.lead = min(max(c.lead, low), high)
}
