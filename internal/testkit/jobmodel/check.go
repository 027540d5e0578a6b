package jobmodel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/slotmark"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// history is the combined content of all versions of the job record.
type history struct {
	runs        map[uint64]jobrecord.Result // by token
	ordered     []jobrecord.Result          // the same, the oldest first
	skips       []jobrecord.Result
	epochs      []epoch
	finalRecord *jobrecord.Record
}

// epoch is a period in which the job's schedule did not change. Each scheduled time in (from, until] must have an
// outcome.
type epoch struct {
	period      time.Duration
	from, until time.Time
}

func (e epoch) scheduledTimes() (times []time.Time) {
	for t := e.from.Truncate(e.period).Add(e.period); !t.After(e.until); t = t.Add(e.period) {
		times = append(times, t)
	}
	return times
}

func (w *world) readHistory(end time.Time) history {
	if _, err := (&link{store: w.store, world: w}).Get(w.t.Context(), jobName+jobrecord.Suffix); err != nil { // confirms the last version
		w.t.Fatal(err)
	}
	h := history{runs: map[uint64]jobrecord.Result{}, finalRecord: new(jobrecord.Record)}
	for _, v := range w.versions {
		if !v.stored {
			continue
		}
		r, err := jobrecord.Decode(v.data)
		if err != nil {
			w.t.Fatal(err)
		}
		if r.Schedule != h.finalRecord.Schedule {
			if n := len(h.epochs); n > 0 {
				h.epochs[n-1].until = v.writerTime.Add(-time.Second)
			}
			from := v.writerTime
			if closed, _ := slotmark.ParseMark([]byte(h.finalRecord.Times)); closed.Latest.After(from) {
				from = closed.Latest
			}
			h.epochs = append(h.epochs, epoch{periods[r.Schedule], from, end.Add(-ttl - r.Offset())})
		}
		for _, result := range r.Recent {
			if result.Outcome == jobstatus.OutcomeSkipped {
				h.addSkip(result)
				continue
			}
			if earlier, ok := h.runs[result.Token]; ok && earlier != result {
				w.t.Errorf("the outcome %+v changed to %+v", earlier, result)
			}
			h.runs[result.Token] = result
		}
		h.finalRecord = r
	}
	h.ordered = slices.SortedFunc(maps.Values(h.runs), func(a, b jobrecord.Result) int { return cmp.Compare(a.Token, b.Token) })
	return h
}

// runsFor returns the runs of one time, the oldest first.
func (h history) runsFor(t time.Time) []jobrecord.Result {
	return slices.DeleteFunc(slices.Clone(h.ordered), func(r jobrecord.Result) bool { return !r.ScheduledAt.Equal(t) })
}

// addSkip adds a skipped result. If the history already has a shorter version of the same range of skipped times,
// addSkip replaces that version.
func (h *history) addSkip(result jobrecord.Result) {
	i := slices.IndexFunc(h.skips, func(s jobrecord.Result) bool {
		return s.ScheduledAt.Equal(result.ScheduledAt) && s.Error == result.Error && s.Manual == result.Manual && (!s.Manual || s.Ended.Equal(result.Ended))
	})
	if i < 0 {
		h.skips = append(h.skips, result)
	} else if result.Through.After(h.skips[i].Through) {
		h.skips[i] = result
	}
}

func within(t, from, through time.Time) bool { return !t.Before(from) && !t.After(through) }

// countOutcomes returns how many runs and how many skips the job record has for the scheduled time t.
func (h history) countOutcomes(t time.Time) (runs, skips int) {
	for _, r := range h.runs {
		if !r.Manual && r.ScheduledAt.Equal(t) {
			runs++
		}
	}
	for _, s := range h.skips {
		if !s.Manual && within(t, s.ScheduledAt, s.Through) {
			skips++
		}
	}
	return runs, skips
}

// faultOverlaps reports whether a fault, or the recovery from it, overlaps the given interval.
func (w *world) faultOverlaps(from, until time.Time) bool {
	return slices.ContainsFunc(w.faults, func(f interval) bool { return f.overlaps(from, until) })
}

// disturbed is faultOverlaps for the faults that can cost a lease or a response.
func (w *world) disturbed(from, until time.Time) bool {
	return slices.ContainsFunc(w.faults, func(f interval) bool { return f.overlaps(from, until) && !strings.HasPrefix(f.what, deployment) })
}

// overlaps allows for a lease to expire, for its holder to store an outcome, and for a change of the schedule.
func (f interval) overlaps(from, until time.Time) bool {
	return !f.from.After(until) && f.until.Add(4*ttl).After(from)
}

func (w *world) check() {
	h := w.readHistory(w.end)
	w.checkCalls(h)
	w.checkRequests(h)
	w.checkCancels(h)
	w.checkAttempts(h)
	w.checkCheckpoints(h)
	w.checkBackfills(h)
	w.checkPeriods(h)
	w.checkReports(h)
	w.checkHook(h)
	for _, e := range h.epochs {
		for _, t := range e.scheduledTimes() {
			w.checkScheduledTime(h, t, e.period)
		}
	}
	if len(w.calls) < 10 {
		w.t.Errorf("only %d calls: the run has tested too little", len(w.calls))
	}
	if w.t.Failed() {
		w.logTimeline(h)
	}
}

func (w *world) logTimeline(h history) {
	events := slices.Clone(w.faults)
	for _, c := range slices.Concat(w.triggers, w.cancels, w.reruns, w.dismissals) {
		events = append(events, c.interval)
	}
	for _, s := range h.skips {
		events = append(events, interval{s.ScheduledAt, s.Through, "  skipped: " + s.Error})
	}
	for _, c := range w.calls {
		what := fmt.Sprintf("  attempt %d of %s, manual: %t, token %d: %s",
			c.attempt, c.scheduledAt.Format(time.StampMilli), c.manual, c.token, h.runs[c.token].Outcome)
		events = append(events, interval{c.start, c.end, what})
	}
	slices.SortStableFunc(events, func(a, b interval) int { return a.from.Compare(b.from) })
	for _, e := range events {
		w.t.Logf("%s to %s: %s", e.from.Format(time.StampMilli), e.until.Format(time.StampMilli), e.what)
	}
}

// checkScheduledTime checks that the scheduled time t has an outcome. Unless clocks are wrong, it also checks that t
// was not both run and skipped, and that the job ran on time if nothing prevented it.
func (w *world) checkScheduledTime(h history, t time.Time, period time.Duration) {
	runs, skips := h.countOutcomes(t)
	if runs+skips == 0 {
		w.t.Errorf("the scheduled time %v has no outcome", t)
	}
	if w.wrongClocks {
		return
	}
	if min(runs, 1)+skips > 1 {
		w.t.Errorf("the scheduled time %v has %d runs and %d skips", t, runs, skips)
	}
	w.checkFinished(h, t)
	due := t.Add(h.finalRecord.Offset())
	busy := slices.ContainsFunc(w.calls, func(c *call) bool {
		return !c.scheduledAt.Equal(t) && c.start.Before(due.Add(ttl)) && c.end.Add(w.longestTurn()).After(due)
	})
	punctual := slices.ContainsFunc(w.calls, func(c *call) bool { return c.scheduledAt.Equal(t) && within(c.start, due, due.Add(ttl)) })
	if !punctual && !busy && !covered(w.dismissals, t, due, due.Add(ttl)) && period == w.periodAt(t) && !w.faultOverlaps(t, due.Add(ttl)) {
		w.t.Errorf("the scheduled time %v did not run on time, although nothing prevented it", t)
	}
}

// checkCalls checks each call of the job's function. A call must match its recorded outcome, and overlap no other.
func (w *world) checkCalls(h history) {
	for i, c := range w.calls {
		recorded := h.runs[c.token]
		unreachable := w.disturbed(c.start, c.end.Add(ttl))
		stoppedAtOnce := recorded.Outcome == jobstatus.OutcomeInterrupted && c.end.Equal(w.end)
		canceled := recorded.Outcome == jobstatus.OutcomeCanceled && overlapsAny(w.cancels, c.start.Add(-ttl), c.end.Add(2*ttl))
		if recorded.Outcome != c.outcome && !(recorded.Outcome == jobstatus.OutcomeCrashed && unreachable) && !stoppedAtOnce && !canceled {
			w.t.Errorf("the call %+v is recorded as %+v", *c, recorded)
		}
		for _, earlier := range w.calls[:i] {
			if earlier.end.After(c.start) && !earlier.replica.dead.Load() {
				w.t.Errorf("the calls %+v and %+v overlap", *earlier, *c)
			}
		}
		if !c.manual && !w.wrongClocks {
			w.checkStart(h, recorded)
		}
	}
}

// checkStart checks that a scheduled run does not start during a pause. The first one of a time must also be neither early nor
// late, and for a schedule that was deployed.
func (w *world) checkStart(h history, r jobrecord.Result) {
	paused := func(t time.Time) bool {
		return slices.ContainsFunc(w.pauses, func(p interval) bool { return within(t, p.from, p.until) })
	}
	due, isFirst := r.ScheduledAt.Add(h.finalRecord.Offset()), h.runsFor(r.ScheduledAt)[0] == r
	previous := h.runsFor(r.ScheduledAt)[max(slices.Index(h.runsFor(r.ScheduledAt), r)-1, 0)]
	goesBeforeRequest := !isFirst && (w.restarts(previous) || !w.wasCalled(previous)) && overlapsAny(slices.Concat(w.triggers, w.reruns), time.Time{}, r.Started)
	if (paused(r.Started) && !goesBeforeRequest) || (isFirst && paused(due) && !w.mayHaveEveryTime(due, r.Started)) {
		w.t.Errorf("%+v ignores a pause", r)
	}
	inTime := slices.ContainsFunc(h.epochs, func(e epoch) bool {
		isLatest := w.mayHaveEveryTime(due, r.Started) || r.Started.Sub(due) < e.period || e.until.Before(r.Started)
		return isLatest && e.from.Before(due) && r.ScheduledAt.Truncate(e.period).Equal(r.ScheduledAt)
	})
	if late := r.Started.Sub(due); isFirst && (!inTime || late < 0 || (w.options.CatchUp > 0 && late > w.options.CatchUp+reactionTime)) {
		w.t.Errorf("%+v starts at a wrong time", r)
	}
}

// periodAt returns the period of the release that was rolled out last before t.
func (w *world) periodAt(t time.Time) (period time.Duration) {
	for _, e := range w.rollouts {
		if e.from.Before(t) {
			period = e.period
		}
	}
	return period
}

// checkHook checks that OnResult receives each recorded outcome once, and nothing else. It may miss one only if a fault
// hid the response to its write.
func (w *world) checkHook(h history) {
	received := map[uint64]int{}
	var skipped uint64
	for _, r := range w.hookCalls {
		if r.Outcome == jobstatus.OutcomeSkipped {
			skipped += uint64(r.Times)
			continue
		}
		received[r.Token]++
		if h.runs[r.Token].Outcome != r.Outcome {
			w.t.Errorf("the hook received %+v, but the record has %+v", r, h.runs[r.Token])
		}
	}
	for token, r := range h.runs {
		mayMiss := w.wrongClocks || w.disturbed(r.Ended, r.Ended.Add(ttl))
		if n := received[token]; n > 1 || (n == 0 && !mayMiss) {
			w.t.Errorf("the hook received %+v %d times", r, n)
		}
	}
	if skipped > h.finalRecord.Counts.Skipped {
		w.t.Errorf("the hook received %d skipped times, but the record counts %d", skipped, h.finalRecord.Counts.Skipped)
	}
}

// checkReports checks that the job record counts every outcome, and that every outcome except a success was logged.
func (w *world) checkReports(h history) {
	counts := map[string]uint64{}
	for token, r := range h.runs {
		counts[r.Outcome]++
		logged := slices.ContainsFunc(w.logLines, func(l logLine) bool { return l.outcome == r.Outcome && l.token == token })
		called := w.wasCalled(r)
		if (r.Outcome == jobstatus.OutcomeSucceeded && !called) || (r.Outcome != jobstatus.OutcomeSucceeded && (!logged || r.Error == "")) {
			w.t.Errorf("%+v: called %t, logged %t", r, called, logged)
		}
	}
	for _, s := range h.skips {
		counts[s.Outcome] += uint64(s.Times)
		if s.Error == jobrecord.ReasonDismissed { // an operator records it
			continue
		}
		for _, t := range []time.Time{s.ScheduledAt, s.Through} {
			if !slices.ContainsFunc(w.logLines, func(l logLine) bool { return l.outcome == s.Outcome && within(t, l.scheduled, l.through) }) {
				w.t.Errorf("%+v was not logged", s)
			}
		}
	}
	want := jobrecord.Counts{
		Succeeded: counts[jobstatus.OutcomeSucceeded], Failed: counts[jobstatus.OutcomeFailed], Interrupted: counts[jobstatus.OutcomeInterrupted],
		Crashed: counts[jobstatus.OutcomeCrashed], Skipped: counts[jobstatus.OutcomeSkipped], Canceled: counts[jobstatus.OutcomeCanceled],
	}
	if w.wrongClocks { // a scheduled time can be skipped twice, which the history shows as one skip
		want.Skipped = max(want.Skipped, h.finalRecord.Counts.Skipped)
	}
	if h.finalRecord.Counts != want || h.finalRecord.Current != nil {
		w.t.Errorf("the record ends with the counts %+v and the run %+v, want %+v and none", h.finalRecord.Counts, h.finalRecord.Current, want)
	}
	w.t.Logf("%d calls, %d schedules, %+v", len(w.calls), len(h.epochs), want)
}
