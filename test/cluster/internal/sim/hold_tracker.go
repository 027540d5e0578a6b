package sim

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/oracle"
	"github.com/raftlease/raftlease/lease"
)

// holdCheckInterval is the longest time between two calls of Grant.Check by a holder.
const holdCheckInterval = 20 * time.Millisecond

// holdTracker observes a grant for as long as its holder may act on it.
type holdTracker struct {
	grant   atomic.Pointer[lease.Grant]
	endedAt atomic.Int64  // when end was called, on the reference clock
	endOnce sync.Once     // guards endedAt and ended
	lost    chan struct{} // closed when a check of the grant has failed
	ended   chan struct{} // closed by end
	done    chan struct{} // closed when tracking has finished
}

// ownerKey identifies one owner of one lease name. All holders that act as the same owner share one grant. When one of
// them releases the grant, none may rely on it any more.
type ownerKey struct{ name, owner string }

// trackerSet contains the hold trackers of all holders.
type trackerSet struct {
	mu                   sync.Mutex
	active               []*holdTracker      // the running trackers, in the order in which they started
	highestReleasedToken map[ownerKey]uint64 // the highest token for which a release was attempted
}

// noteRelease ends the recorded hold of every holder that shares g, because one of them is releasing it.
func (w *world) noteRelease(g lease.Grant) {
	w.holdTrackers.mu.Lock()
	defer w.holdTrackers.mu.Unlock()
	key := ownerKey{g.Name, g.Owner}
	w.holdTrackers.highestReleasedToken[key] = max(w.holdTrackers.highestReleasedToken[key], g.Token)
	for _, tracker := range w.holdTrackers.active {
		if tracked := tracker.grant.Load(); tracked.Name == g.Name && tracked.Owner == g.Owner && tracked.Token <= g.Token {
			tracker.end(w.now())
		}
	}
}

// mayBeReleased reports whether any holder has tried to release g. The lease.Store contract forbids relying on such a
// grant.
func (w *world) mayBeReleased(g lease.Grant) bool {
	w.holdTrackers.mu.Lock()
	defer w.holdTrackers.mu.Unlock()
	return g.Token <= w.holdTrackers.highestReleasedToken[ownerKey{g.Name, g.Owner}]
}

// trackHold starts recording the interval during which the holder relies on g. The interval is conservative: it starts
// after the grant has arrived, and ends just before the last successful Grant.Check.
func (h *holder) trackHold(g lease.Grant) *holdTracker {
	w := h.world
	tracker := &holdTracker{lost: make(chan struct{}), ended: make(chan struct{}), done: make(chan struct{})}
	tracker.grant.Store(&g)
	hold := oracle.Hold{Name: h.process.nameInEra(g.Name), Owner: g.Owner, Token: g.Token, From: w.now()}
	hold.To = hold.From
	if g.Check() != nil {
		close(tracker.done)
		return tracker // the grant expired before the response arrived
	}
	w.holdTrackers.add(tracker)
	w.goroutines.Go(func() {
		defer close(tracker.done)
		hold.To = h.checkUntilLost(tracker, hold.To)
		w.holdTrackers.remove(tracker)
		if endedAt := tracker.endedAt.Load(); endedAt > 0 {
			hold.To = max(hold.From, min(hold.To, time.Duration(endedAt)))
		}
		w.recordHold(hold)
		if g := tracker.grant.Load(); g.Check() != nil && h.becomesValidAgain(tracker, g) {
			w.reportViolation(fmt.Errorf("G4: a lost grant passed its check again: %v", hold))
		}
	})
	return tracker
}

// checkUntilLost checks the grant periodically until a check fails or tracking ends. It returns the time of the
// last successful check.
func (h *holder) checkUntilLost(tracker *holdTracker, last time.Duration) time.Duration {
	for h.awaitNextCheck(tracker, max(1, min(holdCheckInterval, tracker.grant.Load().Remaining()-1))) {
		now := h.world.now()
		if tracker.grant.Load().Check() != nil {
			close(tracker.lost)
			break
		}
		last = now
	}
	return last
}

// becomesValidAgain keeps checking the lost grant g until tracking ends, and reports whether a check succeeds.
func (h *holder) becomesValidAgain(tracker *holdTracker, g *lease.Grant) bool {
	for h.awaitNextCheck(tracker, 10*holdCheckInterval) {
		if g.Check() == nil {
			return true
		}
	}
	return false
}

// awaitNextCheck waits for d, and reports whether the holder is still alive and tracking the grant.
func (h *holder) awaitNextCheck(tracker *holdTracker, d time.Duration) bool {
	select {
	case <-tracker.ended:
		return false
	case <-h.process.ctx.Done():
		return false
	case <-time.After(d):
	}
	h.awaitResume()
	return !h.process.crashed.Load()
}

// noteRenewal replaces the tracked grant with g, and reports whether the hold was uninterrupted until now.
func (t *holdTracker) noteRenewal(g lease.Grant) bool {
	t.grant.Store(&g)
	select {
	case <-t.done:
		return false
	case <-t.lost:
		return false
	default:
		return true
	}
}

// end records that the holder no longer acts on the grant. Only the first call has an effect.
func (t *holdTracker) end(now time.Duration) {
	t.endOnce.Do(func() {
		t.endedAt.Store(int64(now))
		close(t.ended)
	})
}

// endHold ends a hold now. It is idempotent.
func (h *holder) endHold(tracker *holdTracker) { tracker.end(h.world.now()) }

func (s *trackerSet) add(tracker *holdTracker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.active = append(s.active, tracker)
}

func (s *trackerSet) remove(tracker *holdTracker) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, other := range s.active {
		if other == tracker {
			s.active = append(s.active[:i:i], s.active[i+1:]...)
			return
		}
	}
}

// pick returns the active tracker at a relative position in [0, 1) of the list, or nil if the list is empty.
func (s *trackerSet) pick(position float64) *holdTracker {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.active) == 0 {
		return nil
	}
	return s.active[int(position*float64(len(s.active)))]
}
