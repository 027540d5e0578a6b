package jobrules

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/lease"
)

// seeCarriedTimes learns of the times that a rival schedule has added. They must get an outcome like all others.
func (w *world) seeCarriedTimes() {
	for _, t := range filter(w.record.Tasks, isScheduled) {
		w.work(t.ScheduledAt, "").owed = true
	}
}

// periodStartOf returns the latest time before k that has had or will get a run or a skip, or for the first time, the
// last one that precedes the registration.
func (w *world) periodStartOf(k work) time.Time {
	for _, old := range slices.Backward(w.works) {
		if old.at.Before(k.at) && (old.isInChain || old.owed) {
			return old.at
		}
	}
	return clock(0, 0)
}

// checkPeriod checks that the periods of the scheduled times adjoin, and that a time keeps its period until it is finished.
func (w *world) checkPeriod(k *work) {
	run := w.record.Current
	got, stored := w.record.StoredPeriodStart(k.at)
	switch {
	case k.version != "":
		return
	case k.isTrigger:
		k.periodStart = k.at
	case !k.closed && !run.Manual, k.isInChain && k.unfinished && k.periodStart.IsZero():
		k.periodStart = w.periodStartOf(*k)
	case !k.unfinished && k.attempt == 0:
		k.periodStart = time.Time{}
	}
	for _, s := range schedules {
		isForgotten := k.requested && !k.unfinished // its schedule may have been replaced since
		if k.periodStart.IsZero() && (isForgotten || jobrecord.IsTimeOf(s, k.at)) && got.Equal(jobrecord.PreviousTime(s, k.at)) {
			k.periodStart = got
		}
	}
	startedAtOnce := func(o jobrecord.Result) bool { return o.ScheduledAt.Equal(k.at) && o.Started.Equal(k.at) }
	if k.periodStart.IsZero() && got.Equal(k.at) && slices.ContainsFunc(w.record.Recent, startedAtOnce) {
		k.periodStart = got // the record has forgotten its period, and such a run looks like a trigger
	}
	w.expect(stored && got.Equal(k.periodStart), "a run has the wrong period")
}

func (w *world) status() jobrecord.Status {
	data, _ := w.record.Encode(nil)
	return StatusesWith(operator.Parse, []lease.Record{{Name: jobrecord.Suffix, Data: data}}, w.now)[0]
}

// checkOwed checks that the status shows each missed time that may still run.
func (w *world) checkOwed() {
	shown := w.status().Owed
	for _, k := range w.works {
		late := w.now.Sub(k.at)
		isShown := slices.ContainsFunc(shown, func(g jobrecord.Range) bool { return w.record.Contains(g, k.at) || g.From.Equal(k.at) })
		w.expect(isShown || !k.owed || late < w.options.Offset || late > w.options.CatchUp, "an owed time is not shown")
		w.expect(!isShown || !k.closed, "a time with an outcome is shown as owed")
	}
}
