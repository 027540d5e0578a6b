package jobrules

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// expiredTimes returns Status.Expired: the times that were already owed one CatchUp ago.
//
// A time has expired if a job with EveryTime has missed it for longer than its CatchUp, and it has no outcome yet. The job does
// not run it. A replica records it as unfinished, but not while the job is paused.
func (d *reader) expiredTimes(r *jobrecord.Record, owed []jobrecord.Range) []jobrecord.Range {
	if !r.EveryTime || r.CatchUp() == 0 {
		return nil
	}
	then, unlimited := *d, *r
	then.now, unlimited.CatchUpMillis, unlimited.Backfill = d.now.Add(-r.CatchUp()-1), 0, nil
	missed := then.owedTimes(&unlimited)
	missed = unlimited.Take(&missed, time.Time{}, then.now.Add(-r.Offset()))
	// A reader that cannot evaluate the schedule knows only the next time, and lists it as owed.
	return filter(missed, func(g jobrecord.Range) bool { return !slices.Contains(owed, g) })
}

// storedPeriodStarts returns the periods that the record stores, and that of its next time if that is owed or expired.
func (v *view) storedPeriodStarts() map[time.Time]time.Time {
	r, starts := v.record, map[time.Time]time.Time{}
	switch {
	case !r.EveryTime || !isBy(r.Next, v.now):
	case r.PeriodEnd.IsZero():
		if s := r.Parse(jobrecord.Range{Schedule: r.Schedule, Zone: r.Zone}); jobrecord.IsTimeOf(s, r.Next) {
			starts[r.Next.UTC()] = firstPeriodStart(r, s, r.Next)
		}
	case r.PeriodEnd.Before(r.Next):
		starts[r.Next.UTC()] = r.PeriodEnd
	}
	for _, p := range r.Periods {
		starts[p.End.UTC()] = p.Start
	}
	return starts
}

// countRequested returns Status.Requested. A time counts once, however many requests have it.
func (v *view) countRequested() int {
	r, scratch := v.record, jobrecord.Record{Parse: v.record.Parse}
	ranges := filter(r.Unfinished, jobrecord.Range.IsRequested)
	if r.Current != nil {
		scratch.Take(&ranges, r.Current.ScheduledAt, r.Current.ScheduledAt)
	}
	for _, g := range r.Backfill {
		overlap := scratch.Take(&ranges, g.From, g.Through)
		ofOtherSchedules := filter(overlap, func(o jobrecord.Range) bool { return !r.Contains(g, o.From) })
		ranges = append(append(ranges, ofOtherSchedules...), g)
	}
	single := filter(r.Tasks, func(t jobrecord.Task) bool {
		return t.Manual && !slices.ContainsFunc(ranges, func(g jobrecord.Range) bool { return r.Contains(g, t.ScheduledAt) })
	})
	return jobrecord.CountTimes(ranges) + len(single)
}

// isBlocking returns Status.Blocking.
func (v *view) isBlocking() bool {
	return v.Current != nil && !v.Next.IsZero() && v.PausedSince.IsZero() && v.isLate(later(v.Next, v.Current.Started))
}
