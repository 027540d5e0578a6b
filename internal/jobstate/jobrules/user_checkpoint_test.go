package jobrules

import (
	"cmp"
	"time"
)

// settleLastFailure gives the shared checkpoint to the time that has failed last, if EveryTime was turned on since.
func (w *world) settleLastFailure() {
	if !w.options.EveryTime || w.private || w.lastFailed.IsZero() || w.isRunning() {
		return
	}
	if k := w.work(w.lastFailed, ""); k.unfinished || k.attempt > 0 || k.backfilled || k.requested {
		k.own, w.shared = cmp.Or(w.shared, k.own), ""
	}
}

// seeCheckpointAtStart checks what a run of a cron job finds.
func (w *world) seeCheckpointAtStart(k *work) {
	holder := w.holder
	w.holder = -1
	w.settleLastFailure()
	w.holder, w.lastFailed, w.private = holder, time.Time{}, w.options.EveryTime || k.own != ""
	if w.options.EveryTime {
		w.shared = ""
	}
	if found := string(w.record.Checkpoint); w.private {
		w.expect(found == k.own, "a run does not find its own checkpoint")
	} else {
		w.expect(found == w.shared, "a run does not find the shared checkpoint")
	}
}

func (w *world) seeStep(k *work) {
	k.restartsFromStep, w.resumed = true, true
	if w.private || k.version != "" {
		k.own = k.step()
	} else {
		w.shared = k.step()
	}
}

// seeCheckpointsDismissed notes that a dismissal also deletes the checkpoints of work that has ended without being listed as unfinished.
func (w *world) seeCheckpointsDismissed(within func(time.Time) bool) bool {
	for i, k := range w.works {
		if within(k.at) && k.attempt == 0 && !k.requested && !w.record.IsRunning(k.at) {
			if k.at.Equal(w.lastFailed) {
				w.settleLastFailure()
				w.lastFailed = time.Time{}
			}
			w.works[i].own = ""
		}
	}
	return true
}
