package membership

import (
	"fmt"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// startWait records a deliberate wait between a node's start and its first grant, as in a new cluster or after a power
// cut. Nothing is broken then, so the errors of calls must not blame the majority or the network.
//
// A reason stands for an election longer than its wait, because a call that has spent its deadline on the wait may fail
// just after it.
type startWait struct {
	notices wait.Notices

	mu       sync.Mutex
	reason   string
	until    time.Time // when the reason lapses
	grantsAt time.Time // when a new cluster begins to grant; zero unless the reason is a cause for describeGrantDelay
}

// note records a wait that lasts for at least d more.
func (w *startWait) note(reason string, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reason, w.until, w.grantsAt = reason, time.Now().Add(d+electionTime), time.Time{}
}

// countDown records that a new cluster grants nothing for another left. The next round of probes must confirm that,
// so that a long wait does not hide the failure of its leader.
func (w *startWait) countDown(cause string, left time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.reason, w.until, w.grantsAt = cause, now.Add(min(left, probeInterval)+electionTime), now.Add(left)
}

// cancelCountdown drops a countdown that has not ended, because the cluster has turned out to serve already.
func (w *startWait) cancelCountdown() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Now().Before(w.grantsAt) {
		w.until = time.Time{}
	}
}

// current returns the reason for the wait, or "" if there is none.
func (w *startWait) current() string {
	reason, _ := w.describe()
	return reason
}

// countdown is like current, but returns only a reason from countDown.
func (w *startWait) countdown() string {
	if reason, counts := w.describe(); counts {
		return reason
	}
	return ""
}

func (w *startWait) describe() (reason string, counts bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !time.Now().Before(w.until):
		return "", false
	case w.grantsAt.IsZero():
		return w.reason, false
	}
	return describeGrantDelay(time.Until(w.grantsAt), w.reason), true
}

// describeGrantDelay explains the wait of a new cluster. It rounds up, so that a caller who returns after that time is
// not too early.
func describeGrantDelay(left time.Duration, cause string) string {
	left = max(time.Second, (left + time.Second - 1).Truncate(time.Second))
	return fmt.Sprintf("%s %v, %s", wait.GrantDelay, left, cause)
}
