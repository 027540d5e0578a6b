package jobmodel

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

func (w *world) setEveryTime() {
	w.everyTime, w.options.EveryTime, w.options.CatchUp = true, true, cmp.Or(w.options.CatchUp, 3*time.Minute)
}

func (w *world) dismiss() {
	w.operate(&w.dismissals, "dismiss", func(ctx context.Context, s jobs.Store) (time.Time, error) {
		return jobs.Dismiss(ctx, s, jobName, time.Time{})
	})
}

func (w *world) rerunAll() {
	w.operate(&w.reruns, "rerun all", withoutTime(func(ctx context.Context, s jobs.Store, name string) error {
		_, err := jobs.RerunUnfinished(ctx, s, name, time.Time{}, time.Time{})
		return err
	}))
}

// checkFinished checks G12 for a time that has an outcome. After the final rerun of all unfinished times, it must have
// succeeded, unless it was dismissed.
func (w *world) checkFinished(h history, t time.Time) {
	succeeded := slices.ContainsFunc(h.runsFor(t), func(r jobrecord.Result) bool { return r.Outcome == jobrecord.Succeeded })
	if !succeeded && !covered(w.dismissals, t, t, w.end) && t.Before(w.end.Add(-time.Minute)) {
		w.t.Errorf("the time %v is forgotten; the record lists %+v", t, h.finalRecord.Unfinished)
	}
}
