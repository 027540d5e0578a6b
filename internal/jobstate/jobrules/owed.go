package jobrules

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// DismissRange is DismissUnfinished that also gives up the owed times between the bounds, and records them as skipped. It
// returns the number of both.
func (c *Change) DismissRange(from, through time.Time) (int, error) {
	r, bounds := c.Record, jobrecord.Range{From: from, Through: cmp.Or(through, endOfTime)}
	if err := cmp.Or(c.requireCron(), c.checkBounds(bounds.From, bounds.Through)); err != nil {
		return 0, err
	}
	if err := c.deferOwedTimes(bounds); err != nil {
		return 0, err
	}
	n, err := c.dismiss(from, through, true)
	isOwed := func(t jobrecord.Task) bool {
		return isScheduled(t) && bounds.Spans(t.ScheduledAt) && !t.At.After(c.Now)
	}
	n += len(filter(r.Tasks, isOwed))
	c.dropTasks(jobrecord.ReasonDismissed, isOwed)
	for _, g := range slices.Concat(r.Take(&r.Backfill, from, bounds.Through), r.Take(&r.Deferred, from, bounds.Through)) {
		c.skipRange(g, jobrecord.ReasonDismissed)
		n += g.Times
	}
	c.admitDeferredTimes()
	c.prunePeriods()
	return n, err
}

// deferOwedTimes closes the owed times up to the last one within the bounds, so that replicas of every release leave them
// alone. Times close in order, so that includes those before the bounds. They wait in Record.Deferred, unless CatchUp has passed.
func (c *Change) deferOwedTimes(bounds jobrecord.Range) error {
	r, now := c.Record, c.Now.Add(-c.Record.Offset())
	limit := earlier(bounds.Through, now)
	if !r.EveryTime || !isBy(r.Next, limit) {
		return nil
	}
	s, err := c.requireSchedule()
	if err != nil {
		return err
	}
	last := jobrecord.LastTime(s, r.Next, limit)
	if last.Before(bounds.From) {
		return nil
	}
	owed := []jobrecord.Range{c.rangeBetween(s, r.Next, last)}
	c.assignPeriods(s, r.Next, last)
	if r.CatchUp() > 0 {
		for _, g := range r.Take(&owed, time.Time{}, earlier(now.Add(-r.CatchUp()), bounds.From).Add(-1)) {
			c.skipRange(g, lateReason(r.CatchUp()))
		}
	}
	r.Deferred = append(r.Deferred, owed...)
	times := c.closedTimes()
	if times.IsOpen(last, c.Now) {
		times = times.With(last)
	}
	r.Times, r.Next = string(times.Encode()), nextOpenTime(s, times, last)
	return nil
}

// admitDeferredTimes turns deferred times into tasks, the oldest first, as far as there is room.
func (c *Change) admitDeferredTimes() {
	r := c.Record
	for len(r.Deferred) > 0 && len(r.Tasks) < MaxTasks {
		at := r.Deferred[0].From
		t := jobrecord.Task{Reason: jobrecord.Scheduled, ScheduledAt: at, Attempt: 1, At: at.Add(r.Offset())}
		c.keepPeriod(t)
		r.Take(&r.Deferred, at, at)
		r.Tasks, c.plan.Changed = append(r.Tasks, t), true
	}
}

// owedTimes returns Status.Owed.
func (d *reader) owedTimes(r *jobrecord.Record) []jobrecord.Range {
	missed := jobrecord.Record{Parse: r.Parse} // joins adjacent times
	if r.EveryTime {
		now, expired := d.now.Add(-r.Offset()), time.Time{}
		if r.CatchUp() > 0 {
			expired = now.Add(-r.CatchUp() - 1)
		}
		for _, t := range filter(r.Tasks, func(t jobrecord.Task) bool { return isScheduled(t) && !t.At.After(d.now) }) {
			missed.AddUnfinished(rangeOf(r, jobrecord.Result{ScheduledAt: t.ScheduledAt}))
		}
		missed.AddUnfinished(r.Deferred...)
		missed.TakeUnfinished(time.Time{}, expired)
		if open := d.openTimes(r, expired, now); open.Times > 0 {
			missed.AddUnfinished(open)
		}
	}
	owed := slices.Concat(r.Backfill, missed.Unfinished)
	slices.SortFunc(owed, jobrecord.CompareRanges)
	return owed
}

// openTimes returns the open times of the record's schedule after expired and up to now.
func (d *reader) openTimes(r *jobrecord.Record, expired, now time.Time) jobrecord.Range {
	if !isBy(r.Next, now) {
		return jobrecord.Range{}
	}
	g := rangeOf(r, jobrecord.Result{ScheduledAt: r.Next})
	s := r.Parse(jobrecord.Range{From: cmp.Or(r.PeriodEnd, r.Next), Through: r.Next, Times: 2, Schedule: r.Schedule, Zone: r.Zone})
	if !jobrecord.IsTimeOf(s, r.Next) {
		return g
	}
	if !g.From.After(expired) {
		g.From = s(expired).UTC()
	}
	if !isBy(g.From, now) {
		return jobrecord.Range{}
	}
	g.Through = jobrecord.LastTime(s, g.From, now)
	if d.counts[g] == 0 {
		d.counts[g] = jobrecord.Count(s, g.From, g.Through)
	}
	g.Times = d.counts[g]
	return g
}
