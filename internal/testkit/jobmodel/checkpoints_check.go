package jobmodel

import (
	"slices"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// checkCheckpoints checks the three ways to use a checkpoint.
func (w *world) checkCheckpoints(h history) {
	for i, c := range w.calls {
		for _, earlier := range w.calls[:i] {
			w.checkSharedCursor(earlier, c)
			w.checkPlainOffset(h, earlier, c)
			w.checkTaggedCursor(h, earlier, c)
		}
	}
}

// checkSharedCursor checks that without EveryTime, a run never finds an older checkpoint than the last one saved. A time that
// has met the option may have kept a checkpoint of its own.
func (w *world) checkSharedCursor(earlier, c *call) {
	sharesIt := func(x *call) bool {
		return !w.mayHaveEveryTime(x.start, c.start) && !w.mayHaveEveryTime(x.scheduledAt, c.start)
	}
	if (w.wrongClocks && len(w.everyTime) > 0) || !sharesIt(earlier) || !sharesIt(c) {
		return
	}
	if c.found.token < earlier.saved.token {
		w.t.Errorf("the call %+v lacks the checkpoint of %+v", *c, *earlier)
	}
}

// checkPlainOffset checks that a checkpoint that was saved with EveryTime reaches the later runs of its time, and no other.
func (w *world) checkPlainOffset(h history, earlier, c *call) {
	isSameTime := earlier.scheduledAt.Equal(c.scheduledAt)
	if earlier.everyTime && !isSameTime && c.found.token == earlier.token {
		w.t.Errorf("the call %+v finds the checkpoint of other work", *c)
	}
	if !earlier.everyTime || !isSameTime {
		return
	}
	isFinished := covered(w.dismissals, c.scheduledAt, earlier.start, c.start) || slices.ContainsFunc(h.runsFor(c.scheduledAt), func(o jobrecord.Result) bool {
		return o.Outcome == jobstatus.OutcomeSucceeded && o.Token >= earlier.token && o.Token < c.token
	})
	if !isFinished {
		w.checkContinues(earlier, c)
	}
}

// checkTaggedCursor checks that a restart finds the checkpoint of the run that it continues.
func (w *world) checkTaggedCursor(h history, earlier, c *call) {
	r := h.runs[earlier.token]
	if !w.restarts(r) || !earlier.scheduledAt.Equal(c.scheduledAt) {
		return
	}
	mayBeRerun := c.manual && c.attempt == 1 && covered(w.reruns, c.scheduledAt, c.scheduledAt, c.start)
	if next, _ := h.nextOfSameTime(r); next.Token == c.token && !mayBeRerun {
		w.checkContinues(earlier, c)
	}
}

func (w *world) checkContinues(earlier, c *call) {
	if earlier.saved.steps > 0 && (c.found.work != earlier.saved.work || c.found.steps < earlier.saved.steps) {
		w.t.Errorf("the call %+v repeats steps of %+v", *c, *earlier)
	}
}
