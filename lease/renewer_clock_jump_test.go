package lease

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
)

// suspendableClock is a holder's clock that shows the virtual time plus the duration of simulated suspends.
type suspendableClock struct{ suspended, reads atomic.Int64 }

func (c *suspendableClock) Now() clock.Reading {
	c.reads.Add(1)
	return clock.Reading{Boot: time.Duration(time.Now().UnixNano() + c.suspended.Load())}
}

type wakeCounter struct{ atomic.Int64 }

func (w *wakeCounter) wake() { w.Add(1) }

// G4, rule 8: one clock reading serves all sleepers, and they are woken only after a jump.
func TestClockJumpWatchers_OneReadingServesAllSleepers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c suspendableClock
		var first, second, slow wakeCounter
		ls := newClockJumpWatchers(&c)
		after := func(suspend, d time.Duration, want [3]int64) {
			t.Helper()
			c.suspended.Add(int64(suspend))
			time.Sleep(d)
			synctest.Wait()
			if got := [3]int64{first.Load(), second.Load(), slow.Load()}; got != want {
				t.Errorf("woken %v times, want %v", got, want)
			}
		}
		removeFirst, removeSecond := ls.add(&first, time.Second), ls.add(&second, time.Second)
		after(0, 10*time.Second, [3]int64{})
		if got := c.reads.Load(); got != 11 {
			t.Errorf("%d readings, want one at the start and one a second", got)
		}
		removeSlow := ls.add(&slow, time.Minute)
		after(time.Second, time.Second, [3]int64{1, 1, 0})
		after(0, time.Minute, [3]int64{1, 1, 1})
		removeFirst()
		removeSlow()
		after(time.Hour, time.Minute, [3]int64{1, 2, 1})

		removeSecond()
		c.reads.Store(0)
		after(time.Hour, time.Hour, [3]int64{1, 2, 1})
		if got := c.reads.Load(); got != 0 {
			t.Errorf("%d readings without a sleeper", got)
		}
		defer ls.add(&first, time.Second)()
		after(time.Hour, time.Second, [3]int64{2, 2, 1})
	})
}

// Sharing a timer between two synctest bubbles would crash the process.
func TestClockJumpWatchers_SharedOnlyInRealTime(t *testing.T) {
	if clockJumpWatchersFor(clock.System()) != systemClockJumpWatchers {
		t.Error("not shared on the machine's clock")
	}
	type incomparable struct {
		*suspendableClock
		_ []int
	}
	if clockJumpWatchersFor(incomparable{suspendableClock: new(suspendableClock)}) == systemClockJumpWatchers {
		t.Error("shared on another clock")
	}
	synctest.Test(t, func(t *testing.T) {
		for range 2 {
			if clockJumpWatchersFor(clock.System()) == systemClockJumpWatchers {
				t.Errorf("shared in a bubble in the year %d", time.Now().Year())
			}
			time.Sleep(100 * 365 * 24 * time.Hour)
		}
	})
}
