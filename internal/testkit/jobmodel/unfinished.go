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
	w.options.EveryTime, w.options.CatchUp = true, cmp.Or(w.options.CatchUp, 3*time.Minute)
	w.everyTime = append(w.everyTime, interval{from: time.Now(), until: time.Now().AddDate(1, 0, 0)})
}

// switchEveryTime turns the option on or off in a rollout. It needs CatchUp, so without that, the rollout changes nothing.
func (w *world) switchEveryTime(gap time.Duration) {
	from, turnsOff := time.Now(), w.options.EveryTime
	if turnsOff {
		w.withLock(func() { w.options.EveryTime = false })
	} else if w.options.CatchUp > 0 {
		w.withLock(w.setEveryTime)
	}
	w.rollOut(w.current, gap)
	settled := time.Now().Add(2 * time.Minute) // a stopping replica can leave its definition in the record
	w.switches = append(w.switches, interval{from: from, until: settled})
	if turnsOff {
		w.everyTime[len(w.everyTime)-1].until = settled
	}
}

// mayHaveEveryTime reports whether the option applied anywhere at some moment of the interval.
func (w *world) mayHaveEveryTime(from, until time.Time) bool {
	return slices.ContainsFunc(w.everyTime, func(i interval) bool { return i.overlaps(from, until) })
}

// hasEveryTime reports whether the option applied on all replicas throughout the interval.
func (w *world) hasEveryTime(from, until time.Time) bool {
	return w.mayHaveEveryTime(from, until) && !slices.ContainsFunc(w.switches, func(i interval) bool { return i.overlaps(from, until) })
}

// backfill requests the times of the last minutes again, and notes how many there are.
func (w *world) backfill() {
	period, times := periods[w.current.expression], 0
	bounds := interval{from: time.Now().Add(-4 * period), until: time.Now().Add(-period)}
	c := w.operate(&w.reruns, "backfill", withoutTime(func(ctx context.Context, s jobs.Store, name string) (err error) {
		times, err = jobs.RerunRange(ctx, s, name, bounds.from, bounds.until)
		return err
	}))
	c.named, c.bounds, c.times = true, bounds, times
}

func (w *world) dismissRange() {
	period := periods[w.current.expression]
	bounds := interval{from: time.Now().Add(-2 * period), until: time.Now().Add(-period / 2)}
	w.operate(&w.dismissals, "dismiss a range", withoutTime(func(ctx context.Context, s jobs.Store, name string) error {
		_, err := jobs.DismissRange(ctx, s, name, bounds.from, bounds.until)
		return err
	})).bounds = bounds
}

// checkBackfills checks that each time of a backfill runs, unless a command has ended the backfill.
func (w *world) checkBackfills(h history) {
	for _, c := range w.reruns {
		ran := map[time.Time]bool{}
		for _, r := range h.ordered {
			if r.Manual && c.covers(r.ScheduledAt) && (w.wrongClocks || r.Ended.After(c.from)) {
				ran[r.ScheduledAt] = true
			}
		}
		if len(ran) < c.times && !overlapsAny(slices.Concat(w.cancels, w.dismissals), c.from, w.firstIdleTime(c.until)) {
			w.t.Errorf("%d of %d times run after the %s at %v", len(ran), c.times, c.what, c.from)
		}
	}
}

// checkPeriods checks that a time's period starts at the time before it, until the time is finished, and that a trigger's is empty.
func (w *world) checkPeriods(h history) {
	outcomes := slices.DeleteFunc(slices.Concat(h.ordered, h.skips), func(o jobrecord.Result) bool { return o.Manual })
	for _, c := range w.calls {
		at, isClosed, want := c.scheduledAt, false, time.Time{}
		for _, o := range outcomes {
			isClosed = isClosed || o.ScheduledAt.Equal(at)
			if last := cmp.Or(o.Through, o.ScheduledAt); last.Before(at) && last.After(want) {
				want = last
			}
		}
		isFinished := covered(w.dismissals, at, at, c.start) || slices.ContainsFunc(h.runsFor(at), func(r jobrecord.Result) bool {
			return r.Outcome == jobs.OutcomeSucceeded && r.Token < c.token
		})
		isTrigger := at.Nanosecond() != 0
		switch {
		case c.periodStart.After(at) || c.periodStart.IsZero() || (isTrigger && !c.periodStart.Equal(at)) || (!c.manual && c.periodStart.Equal(at)):
			w.t.Errorf("the call %+v has an impossible period", *c)
		case isClosed && !isFinished && !want.IsZero() && !w.wrongClocks && !c.periodStart.Equal(want):
			w.t.Errorf("the period of the call %+v does not start at %v", *c, want)
		}
	}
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
	succeeded := slices.ContainsFunc(h.runsFor(t), func(r jobrecord.Result) bool { return r.Outcome == jobs.OutcomeSucceeded })
	if !succeeded && !covered(w.dismissals, t, t, w.end) && t.Before(w.end.Add(-time.Minute)) {
		w.t.Errorf("the time %v is forgotten; the record lists %+v", t, h.finalRecord.Unfinished)
	}
}
