package membership

import (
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
	reason   error // of a wait without a countdown
	cause    grantDelayCause
	until    time.Time // when the reason or cause lapses
	grantsAt time.Time // when a new cluster begins to grant; zero unless the wait is a countdown
}

// note records a wait that lasts for at least d more.
func (w *startWait) note(reason error, d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reason, w.until, w.grantsAt = reason, time.Now().Add(d+electionTime), time.Time{}
}

// countDown records that a new cluster grants nothing for another left. The next round of probes must confirm that,
// so that a long wait does not hide the failure of its leader.
func (w *startWait) countDown(cause grantDelayCause, left time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.cause, w.until, w.grantsAt = cause, now.Add(min(left, probeInterval)+electionTime), now.Add(left)
}

// cancelCountdown drops a countdown that has not ended, because the cluster has turned out to serve already.
func (w *startWait) cancelCountdown() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Now().Before(w.grantsAt) {
		w.until = time.Time{}
	}
}

// current returns the reason for the wait, or nil if there is none.
func (w *startWait) current() error {
	_, reason := w.describe()
	return reason
}

// countdown is like current, but returns only a reason from countDown.
func (w *startWait) countdown() error {
	if counts, reason := w.describe(); counts {
		return reason
	}
	return nil
}

func (w *startWait) describe() (counts bool, reason error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !time.Now().Before(w.until):
		return false, nil
	case w.grantsAt.IsZero():
		return false, w.reason
	}
	return true, w.cause.after(time.Until(w.grantsAt))
}
