package lease

import (
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/clock"
)

// lookouts wake sleepers when a holder's clock has run ahead of Go's timers. Timers stand still
// in a suspend, and know nothing of a wall clock that is set: whoever relied on one alone would
// see the deadline late (rule 8).
type lookouts struct {
	clock clock.Holder

	mu         sync.Mutex // guards each lookout, too
	byInterval map[time.Duration]*lookout
}

// lookout looks at the clock at one interval, for as long as it has sleepers.
type lookout struct {
	sleepers map[sleeper]bool
	timer    *time.Timer
	before   time.Time // just before seen was read
	seen     clock.Reading
}

// sleeper relies on a timer. wake does not block.
type sleeper interface{ wake() }

var systemLookouts = newLookouts(clock.System())

func newLookouts(c clock.Holder) *lookouts {
	return &lookouts{clock: c, byInterval: map[time.Duration]*lookout{}}
}

// lookoutsOn returns lookouts for c. All jobs on the machine's clock share theirs, except in
// virtual time, where a timer belongs to one bubble.
func lookoutsOn(c clock.Holder) *lookouts {
	if c == clock.System() && !clock.Virtual() {
		return systemLookouts
	}
	return newLookouts(c)
}

// add makes a lookout wake s within interval after each jump of the clock. remove ends that, and must
// be called exactly once.
func (ls *lookouts) add(s sleeper, interval time.Duration) (remove func()) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.byInterval[interval]
	if l == nil {
		l = &lookout{sleepers: map[sleeper]bool{}, before: time.Now(), seen: ls.clock.Now()}
		l.timer = time.AfterFunc(interval, func() { ls.look(l, interval) })
		ls.byInterval[interval] = l
	}
	l.sleepers[s] = true
	return func() {
		ls.mu.Lock()
		defer ls.mu.Unlock()
		if delete(l.sleepers, s); len(l.sleepers) == 0 {
			l.timer.Stop()
			delete(ls.byInterval, interval)
		}
	}
}

// look wakes the sleepers of l if more time has passed on the holder's clock than for timers. The time for
// timers is read before the last reading and after this one, so a delay in between is not taken for a jump.
func (ls *lookouts) look(l *lookout, interval time.Duration) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if len(l.sleepers) == 0 {
		return
	}
	before, now := time.Now(), ls.clock.Now()
	if now.Since(l.seen) > Longer(time.Since(l.before)) {
		for s := range l.sleepers {
			s.wake()
		}
	}
	l.before, l.seen = before, now
	l.timer.Reset(clock.UntilTick(interval))
}
