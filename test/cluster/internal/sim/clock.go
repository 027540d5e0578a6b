package sim

import (
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
)

// maxRateError is how much faster or slower than the reference clock a machine's clock may run. The rates of two
// machines then differ by less than the drift that holders assume (lease.MaxDrift).
const maxRateError = 0.00045

// machineClock is the clock that all processes on one machine share. It runs at its own rate. Its monotonic
// reading, which the granter uses, stops while the machine is suspended. Its wall reading continues during a
// suspend, and can jump. A time daemon can slew all readings but the raw one.
type machineClock struct {
	rate           float64 // machine seconds per reference second
	countsSuspends bool    // the holder's boot clock includes suspends, and there is a raw clock, as on Linux
	start          time.Time

	granterOnce sync.Once
	granter     clock.Granter

	mu             sync.Mutex
	wallOffset     time.Duration // how far the wall clock is from the true time
	suspendedTotal time.Duration // the total length of all suspends except the latest, in reference time
	suspendStart   time.Time     // when the last suspend began
	suspendEnd     time.Time     // when the last suspend ends
	pauseEnd       time.Time     // when paused processes resume
	slewRate       float64       // the fraction by which the time daemon speeds up the clock
	slewStart      time.Duration // the raw time at which slewRate was set
	slewedBefore   time.Duration // what the clock had gained by slewStart
}

// elapsed implements clock.Granter.
func (c *machineClock) elapsed() time.Duration {
	c.granterOnce.Do(func() {
		c.granter = clock.Slower(
			func() time.Duration { return c.read(c.monotonic) },
			func() (time.Duration, bool) { return c.read(c.raw), c.countsSuspends })
	})
	return c.granter()
}

// read calls reading for the current time, with c.mu held.
func (c *machineClock) read(reading func(time.Time) time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return reading(time.Now())
}

// monotonic returns the machine's monotonic time, which does not advance during a suspend. c.mu is held.
func (c *machineClock) monotonic(now time.Time) time.Duration { return c.raw(now) + c.slewed(now) }

// slewed returns the time that the clock has gained by slewing. c.mu is held.
func (c *machineClock) slewed(now time.Time) time.Duration {
	return c.slewedBefore + time.Duration(c.slewRate*float64(c.raw(now)-c.slewStart))
}

// raw returns the monotonic time without slewing. c.mu is held.
func (c *machineClock) raw(now time.Time) time.Duration {
	d := now.Sub(c.start) - c.suspendedTotal
	if now.Before(c.suspendEnd) {
		d -= now.Sub(c.suspendStart)
	} else {
		d -= c.suspendEnd.Sub(c.suspendStart)
	}
	return time.Duration(c.rate * float64(d))
}

// Now implements clock.Holder.
func (c *machineClock) Now() clock.Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	total := time.Duration(c.rate * float64(now.Sub(c.start)))
	boot := total + c.slewed(now)
	r := clock.Reading{Boot: boot, Wall: boot + c.wallOffset, Raw: total}
	if !c.countsSuspends {
		r.Boot, r.Raw = c.monotonic(now), 0
	}
	return r
}

// slew makes the clock run faster by the fraction rate from now on.
func (c *machineClock) slew(rate float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.slewedBefore, c.slewStart, c.slewRate = c.slewed(now), c.raw(now), rate
}

// slewClock makes a machine's clock a twelfth faster or slower, as chrony does to correct an offset. The simulation
// cannot slew the machine's timers.
func slewClock(w *world, m *machine) func() {
	if !m.clock.countsSuspends {
		return noop // without a raw clock, the daemon must be limited to the assumed drift
	}
	rate := 1.0 / 12
	if w.coinFlip() {
		rate = -rate
	}
	m.clock.slew(rate)
	return func() { m.clock.slew(0) }
}

// jump moves the wall clock by d.
func (c *machineClock) jump(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wallOffset += d
}

// suspend stops the machine for d, unless it is already stopped. If stopClocks is false, only its processes stop.
func (c *machineClock) suspend(d time.Duration, stopClocks bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if now.Before(c.suspendEnd) || now.Before(c.pauseEnd) {
		return
	}
	if !stopClocks {
		c.pauseEnd = now.Add(d)
		return
	}
	c.suspendedTotal += c.suspendEnd.Sub(c.suspendStart)
	c.suspendStart, c.suspendEnd = now, now.Add(d)
}

// remainingSuspend returns how much longer the machine is suspended or paused, or zero if it is running.
func (c *machineClock) remainingSuspend() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(0, time.Until(c.suspendEnd), time.Until(c.pauseEnd))
}
