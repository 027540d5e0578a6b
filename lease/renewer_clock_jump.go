package lease

import (
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
)

// clockJumpWatchers detects that the holder's clock has jumped ahead of Go's timers, and then wakes the registered
// sleepers. Timers stop during a suspend and ignore steps of the wall clock, so a holder that relied on a timer alone
// would notice its deadline late (rule 8).
type clockJumpWatchers struct {
	clock clock.Holder

	mu         sync.Mutex // also guards each clockJumpWatcher
	byInterval map[time.Duration]*clockJumpWatcher
}

// clockJumpWatcher checks the clock for jumps at a fixed interval, while at least one sleeper is registered.
type clockJumpWatcher struct {
	sleepers    map[sleeper]bool
	timer       *time.Timer
	lastGoTime  time.Time // Go's time just before lastReading was taken
	lastReading clock.Reading
}

// A sleeper is an object, such as a renewer, that waits on a timer and must be woken after a clock jump. wake must not
// block.
type sleeper interface{ wake() }

var systemClockJumpWatchers = newClockJumpWatchers(clock.System())

func newClockJumpWatchers(c clock.Holder) *clockJumpWatchers {
	return &clockJumpWatchers{clock: c, byInterval: map[time.Duration]*clockJumpWatcher{}}
}

// clockJumpWatchersFor returns the watchers for c. All jobs on the system clock share one set of watchers. In virtual
// time each job gets a new set, because a timer must not be shared between synctest bubbles.
func clockJumpWatchersFor(c clock.Holder) *clockJumpWatchers {
	if c == clock.System() && !clock.Virtual() {
		return systemClockJumpWatchers
	}
	return newClockJumpWatchers(c)
}

// add arranges for s to be woken within interval after each jump of the clock. The caller must call remove exactly
// once.
func (ws *clockJumpWatchers) add(s sleeper, interval time.Duration) (remove func()) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.byInterval[interval]
	if w == nil {
		w = &clockJumpWatcher{sleepers: map[sleeper]bool{}, lastGoTime: time.Now(), lastReading: ws.clock.Now()}
		w.timer = time.AfterFunc(interval, func() { ws.checkForJump(w, interval) })
		ws.byInterval[interval] = w
	}
	w.sleepers[s] = true
	return func() {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		delete(w.sleepers, s)
		if len(w.sleepers) == 0 {
			w.timer.Stop()
			delete(ws.byInterval, interval)
		}
	}
}

// checkForJump wakes the sleepers of w if the holder's clock has advanced further than Go's timers. It reads Go's
// time before the previous clock reading and after the current one, so a delay between the reads is not mistaken
// for a jump.
func (ws *clockJumpWatchers) checkForJump(w *clockJumpWatcher, interval time.Duration) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if len(w.sleepers) == 0 {
		return
	}
	goTime, now := time.Now(), ws.clock.Now()
	if now.Since(w.lastReading) > Longer(time.Since(w.lastGoTime)) {
		for s := range w.sleepers {
			s.wake()
		}
	}
	w.lastGoTime, w.lastReading = goTime, now
	w.timer.Reset(clock.UntilTick(interval))
}
