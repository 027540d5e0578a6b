package jobrules

import (
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// restore makes the present record a backup, which replaces a lost store half an hour later.
func (w *world) restore() bool {
	if w.isRunning() {
		w.holder, w.endedAt = -1, w.now
	}
	w.advance()
	w.record.Restored = w.now
	w.seeCarriedTimes()
	for i, k := range w.works {
		w.works[i].mayHaveRun = w.runsAtMostOnce() && k.at.Add(w.options.Offset).Before(w.now)
	}
	w.boot(0, w.isChanged(0))
	w.boot(1, w.isChanged(1))
	w.restoredAt = w.now
	return true
}

func (w *world) runsAtMostOnce() bool { return w.options.RunsAtMostOnce() && !w.options.EveryTime }

// isLeftOut reports whether the status says that a rerun takes the given time only by its name.
func (w *world) isLeftOut(at time.Time) bool { return at.Before(w.record.MayHaveRunBefore()) }

// seeRestoredSkip notes the skip of a run that the backup had waiting, and reports whether result is one.
func (w *world) seeRestoredSkip(k *work, result jobrecord.Result) bool {
	if result.Error != jobrecord.ReasonRestored {
		return false
	}
	w.expect(w.runsAtMostOnce() && !w.restoredAt.IsZero(), "a time is skipped for a restore without cause")
	if !result.Manual && k.attempt == 0 {
		return false
	}
	if result.Manual == k.manual {
		k.attempt, k.restart = 0, false
	}
	r := w.record // it keeps a request that was made after the restore
	k.requested = k.requested && r.IsActive(k.at)
	k.backfilled = k.backfilled && (len(r.Backfill) > 0 || r.IsBackfilled(k.at))
	k.marked, k.mayBeListed = false, !k.isTrigger
	return true
}

// checkTriggerHidesNothing checks that the outcome of a trigger leaves the problem of an unfinished scheduled time alone.
func (w *world) checkTriggerHidesNothing(before *jobrecord.Failing, outcomes []jobrecord.Result) {
	if before == nil || len(outcomes) != 1 || !w.workOf(outcomes[0]).isTrigger || w.work(before.ScheduledAt, "").isTrigger {
		return
	}
	after := w.record.Failing
	w.expect(!w.record.IsUnfinished(before.ScheduledAt) || (after != nil && *after == *before), "a trigger hides the problem of a scheduled time")
}
