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
// suspend, and can jump.
type machineClock struct {
	rate           float64 // machine seconds per reference second
	countsSuspends bool    // the holder's boot clock includes suspends, as on Linux
	start          time.Time

	mu             sync.Mutex
	wallOffset     time.Duration // how far the wall clock is from the true time
	suspendedTotal time.Duration // the total length of all suspends except the latest, in reference time
	suspendStart   time.Time     // when the last suspend began
	suspendEnd     time.Time     // when the last suspend ends
	pauseEnd       time.Time     // when paused processes resume
}

// elapsed implements clock.Granter.
func (c *machineClock) elapsed() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.monotonic(time.Now())
}

// monotonic returns the machine's monotonic time, which does not advance during a suspend. c.mu is held.
func (c *machineClock) monotonic(now time.Time) time.Duration {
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
	r := clock.Reading{Boot: total, Wall: total + c.wallOffset}
	if !c.countsSuspends {
		r.Boot = c.monotonic(now)
	}
	return r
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
