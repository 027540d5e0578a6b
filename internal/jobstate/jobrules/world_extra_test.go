package jobrules

import (
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// extraEvents are the disturbances that apply only to some jobs.
var extraEvents = []event{
	{"the run fails for good", true, func(w *world) bool {
		return w.isRunning() && (w.options.Attempts > 1 || w.options.Kind != jobstatus.KindCron)
	}, func(w *world) bool {
		w.permanent = true
		return w.end(jobstatus.OutcomeFailed)
	}},
	{"the function is never called", true, func(w *world) bool { return w.isRunning() && !w.resumed }, func(w *world) bool {
		w.uncalled = true
		return w.end(jobstatus.OutcomeInterrupted)
	}},
	{"a deployment turns EveryTime on or off", true, func(w *world) bool { return w.options.CatchUp > 0 }, func(w *world) bool {
		if w.isRunning() {
			w.end(jobstatus.OutcomeInterrupted)
		}
		options := *w.options
		options.EveryTime, w.options = !options.EveryTime, &options
		w.boot(0, w.isChanged(0))
		w.boot(1, w.isChanged(1))
		return w.seeSwitch()
	}},
	{"a backup is restored", true, (*world).isCron, (*world).restore},
	{"rerun the time of the problem", true, (*world).isCron, (*world).rerunProblem},
	{"backfill", true, (*world).isCron, func(w *world) bool { return w.backfill(clock(0, 0), earlier(w.now, clock(1, 30))) }},
	{"dismiss a range", true, (*world).isCron, func(w *world) bool { return w.dismissRange(time.Time{}, clock(1, 30)) }},
	{"dismiss a later range", true, (*world).isCron, func(w *world) bool { return w.dismissRange(clock(2, 0), clock(2, 0)) }},
}

func (w *world) isCron() bool { return w.options.Kind == jobstatus.KindCron }

func (w *world) backfill(from, through time.Time) bool {
	w.seeCarriedTimes()
	var times []time.Time
	s := schedules[w.record.Schedule]
	for at := s(from.Add(-1)); !at.After(through); at = s(at) {
		times = append(times, at)
	}
	isOwed := slices.ContainsFunc(times, func(at time.Time) bool { return w.work(at, "").owed })
	mayBeOwed := slices.ContainsFunc(w.works, func(k work) bool { return !k.closed && k.at.After(from) && !k.at.After(through) })
	return w.command(func(c *Change) error {
		n, err := c.RerunRange(from, through)
		w.expect(err != nil || (n == len(times) && !isOwed), "a backfill does not have the times of its range")
		w.expect(err == nil || mayBeOwed, "a backfill is refused")
		for _, at := range times {
			k := w.work(at, "")
			k.backfilled, k.mayHaveRun = true, false
		}
		return err
	}) || w.violation != ""
}

func (w *world) dismissRange(from, through time.Time) bool {
	within, want := jobrecord.Range{From: from, Through: through}.Spans, 0
	for i, k := range w.works {
		if within(k.at) && (k.unfinished || (k.ofBackfill && k.attempt > 0)) && !w.record.IsRunning(k.at) {
			want++
			w.seeDismissal(&w.works[i])
		}
	}
	w.seeCheckpointsDismissed(within)
	w.dismissing = within
	n := 0
	w.command(func(c *Change) (err error) {
		n, err = c.DismissRange(from, through)
		w.expect(err == nil && n >= want, "a command misses unfinished times")
		return err
	})
	w.dismissing = nil
	for _, k := range w.works {
		isDue := !k.at.Add(w.options.Offset).After(w.now)
		w.expect(!within(k.at) || (!k.backfilled && !(k.owed && isDue && w.options.EveryTime)), "a dismissed time is still owed")
	}
	return n > 0 || w.violation != ""
}
