package raftstore

import (
	"fmt"
	"time"
)

// longTimeoutFactor is the longest wait for a late write, as a multiple of the write timeout.
const longTimeoutFactor = 15

// Condition is the state of a disk whose late writes are tolerated; see Options.TolerateStalls.
//
// Waiting is safe because the late write has not returned: nothing that depends on it has been acknowledged, and no
// other write has begun. The claim expires meanwhile as usual.
type Condition struct {
	// Problem describes the late write. It is empty while the disk responds in time.
	Problem string
	// Stalled means that the node waits for the disk, and must withdraw from its cluster. It is false while only the
	// renewal of the claim is late, because a node with nothing to store can go on working.
	Stalled bool

	changed chan struct{}
}

// Changed returns a channel that is closed when c is out of date.
func (c Condition) Changed() <-chan struct{} { return c.changed }

// Condition returns the present state of the disk. It never blocks.
func (s *Store) Condition() Condition { return *s.watchdog.condition.Load() }

// FailOnStall makes a present or later stall fail the store, so that a node that is closing does not wait for it.
func (s *Store) FailOnStall() { s.watchdog.failsOnStall.Store(true) }

// awaitLateWrite waits for the write in flight, which has exceeded its timeout. It returns the write's result or
// errTimeout, and the time since the write began.
func (w *writeWatchdog) awaitLateWrite(operation string, kind writeKind) (waited time.Duration, err error) {
	for waited = w.timeout; waited < longTimeoutFactor*w.timeout; waited += w.timeout / ticksPerTimeout {
		stalled := kind != claimWrite || w.pendingWrites.Load() > 1
		if stalled && w.failsOnStall.Load() {
			break
		}
		w.reportLateWrite(operation, stalled)
		select {
		case err := <-w.writeResult:
			return waited, err
		case <-w.tick.C:
		}
	}
	return waited, errTimeout
}

// reportLateWrite updates the condition, and logs the first late write of a stall. The caller holds w.writeSemaphore.
func (w *writeWatchdog) reportLateWrite(operation string, stalled bool) {
	old := w.condition.Load()
	if old.Problem == "" {
		w.logger.Warn("disk is stalled, waiting for it", "operation", operation, "waited", w.timeout, "limit", longTimeoutFactor*w.timeout)
	}
	if old.Problem == "" || (stalled && !old.Stalled) {
		w.setCondition(fmt.Sprintf("its disk is stalled: a write has taken more than %v", w.timeout), stalled)
	}
}

// endStall is called after a claimWrite has succeeded in time. The end of the late write is not enough: a node whose
// every write is late would keep returning to its cluster, and would hold leases that it cannot use. The caller holds
// w.writeSemaphore.
func (w *writeWatchdog) endStall() {
	if w.condition.Load().Problem != "" {
		w.logger.Info("disk has recovered")
		w.setCondition("", false)
	}
}

func (w *writeWatchdog) setCondition(problem string, stalled bool) {
	close(w.condition.Swap(&Condition{problem, stalled, make(chan struct{})}).changed)
}
