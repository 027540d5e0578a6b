package jobmodel

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/slotmark"
)

// history is the combined content of all versions of the job record.
type history struct {
	runs        map[uint64]jobrecord.Result // by token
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
	h := history{runs: map[uint64]jobrecord.Result{}, finalRecord: new(jobrecord.Record)}
	for _, token := range slices.Sorted(maps.Keys(w.versions)) {
		v := w.versions[token]
		if !v.stored {
			continue
		}
		r, err := jobrecord.Decode(v.data)
		if err != nil {
			w.t.Fatal(err)
		}
		if r.Schedule != h.finalRecord.Schedule {
			if n := len(h.epochs); n > 0 { // a replica that changes the schedule starts with its own latest scheduled time
				h.epochs[n-1].until = v.writerTime.Add(-periods[r.Schedule] - time.Second)
			}
			from := v.writerTime
			if closed, _ := slotmark.ParseMark([]byte(h.finalRecord.Times)); closed.Latest.After(from) {
				from = closed.Latest
			}
			h.epochs = append(h.epochs, epoch{periods[r.Schedule], from, end.Add(-3 * time.Second)})
		}
		for _, result := range r.Recent {
			if result.Outcome == jobrecord.Skipped {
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
	return h
}

// addSkip adds a skipped result. If the history already has a shorter version of the same range of skipped times,
// addSkip replaces that version.
func (h *history) addSkip(result jobrecord.Result) {
	i := slices.IndexFunc(h.skips, func(s jobrecord.Result) bool {
		return s.ScheduledAt.Equal(result.ScheduledAt) && s.Error == result.Error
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
		if within(t, s.ScheduledAt, s.Through) {
			skips++
		}
	}
	return runs, skips
}

// faultOverlaps reports whether a fault, or the recovery from it, overlaps the given interval.
func (w *world) faultOverlaps(from, until time.Time) bool {
	return slices.ContainsFunc(w.faults, func(f interval) bool { return !f.from.After(until) && f.until.Add(2*ttl).After(from) })
}

func (w *world) check(minCalls int) {
	h := w.readHistory(w.end)
	w.checkCalls(h)
	w.checkRequests(h)
	w.checkCancels(h)
	w.checkAttempts(h)
	w.checkReports(h)
	w.checkHook(h)
	for _, e := range h.epochs {
		for _, t := range e.scheduledTimes() {
			w.checkScheduledTime(h, t)
		}
	}
	if len(w.calls) < minCalls {
		w.t.Errorf("only %d calls: the run has tested too little", len(w.calls))
	}
	if w.t.Failed() {
		w.logTimeline(h)
	}
}

func (w *world) logTimeline(h history) {
	events := slices.Clone(w.faults)
	for _, c := range slices.Concat(w.cancels, w.reruns) {
		events = append(events, c.interval)
	}
	for _, t := range w.triggers {
		events = append(events, interval{t, t, "trigger"})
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
func (w *world) checkScheduledTime(h history, t time.Time) {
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
	busy := slices.ContainsFunc(w.calls, func(c *call) bool {
		return !c.scheduledAt.Equal(t) && c.start.Before(t.Add(time.Second)) && c.end.Add(time.Second).After(t)
	})
	punctual := slices.ContainsFunc(w.calls, func(c *call) bool { return c.scheduledAt.Equal(t) && c.start.Sub(t) < ttl })
	if !punctual && !busy && !w.faultOverlaps(t, t.Add(ttl)) {
		w.t.Errorf("the scheduled time %v did not run on time, although nothing prevented it", t)
	}
}

// checkCalls checks each call of the job's function. A call must match its recorded outcome, stay within the limit of
// attempts, and neither overlap another call nor repeat one, unless it is a rerun.
func (w *world) checkCalls(h history) {
	for i, c := range w.calls {
		recorded := h.runs[c.token]
		unreachable := c.replica.dead.Load() || w.faultOverlaps(c.start, c.end.Add(ttl))
		stoppedAtOnce := recorded.Outcome == jobrecord.Interrupted && c.end.Equal(w.end)
		canceled := recorded.Outcome == jobrecord.Canceled && overlapsAny(w.cancels, c.start.Add(-ttl), c.end.Add(2*ttl))
		if recorded.Outcome != c.outcome && !(recorded.Outcome == jobrecord.Crashed && unreachable) && !stoppedAtOnce && !canceled {
			w.t.Errorf("the call %+v is recorded as %+v", *c, recorded)
		}
		if c.attempt > w.maxAttempts {
			w.t.Errorf("the call %+v exceeds %d attempts", *c, w.maxAttempts)
		}
		for _, earlier := range w.calls[:i] {
			if earlier.end.After(c.start) && !earlier.replica.dead.Load() {
				w.t.Errorf("the calls %+v and %+v overlap", *earlier, *c)
			}
			same := earlier.scheduledAt.Equal(c.scheduledAt) && earlier.manual == c.manual
			repeats := earlier.attempt >= c.attempt || h.runs[earlier.token].Outcome == jobrecord.Succeeded
			if same && repeats && !(c.manual && w.rerunSince(earlier, c)) {
				w.t.Errorf("the call %+v repeats %+v", *c, *earlier)
			}
		}
		if !c.manual && c.attempt == 1 && !w.wrongClocks {
			w.checkFirstAttempt(h, c)
		}
	}
}

// checkFirstAttempt checks that the first attempt c ran for the latest scheduled time of its replica's schedule. That
// time must not fall in a pause, or before the schedule was deployed.
func (w *world) checkFirstAttempt(h history, c *call) {
	period, decided := periods[c.replica.expression], h.runs[c.token].Started
	if !decided.Truncate(period).Equal(c.scheduledAt) {
		w.t.Errorf("the call %+v was started at %v, when its time was not the latest", *c, decided)
	}
	if slices.ContainsFunc(w.pauses, func(p interval) bool { return within(c.scheduledAt, p.from, p.until) }) {
		w.t.Errorf("the call %+v is for a time in a pause", *c)
	}
	deployed := slices.ContainsFunc(h.epochs, func(e epoch) bool { return e.period == period && e.from.Before(c.scheduledAt) })
	newlyDeployed := slices.ContainsFunc(h.epochs, func(e epoch) bool {
		return e.period == period && e.from.After(c.scheduledAt) && c.replica.startedAt.After(c.scheduledAt) && e.from.Before(decided)
	})
	if !deployed || newlyDeployed {
		w.t.Errorf("the call %+v is for a time before its schedule was deployed", *c)
	}
}

// checkHook checks that OnResult receives each recorded outcome once, and nothing else. It may miss one only if a fault
// hid the response to its write.
func (w *world) checkHook(h history) {
	received := map[uint64]int{}
	var skipped uint64
	for _, r := range w.hookCalls {
		if r.Outcome == jobrecord.Skipped {
			skipped += uint64(r.Times)
			continue
		}
		received[r.Token]++
		if h.runs[r.Token].Outcome != r.Outcome {
			w.t.Errorf("the hook received %+v, but the record has %+v", r, h.runs[r.Token])
		}
	}
	for token, r := range h.runs {
		mayMiss := w.wrongClocks || w.faultOverlaps(r.Ended, r.Ended.Add(ttl))
		if n := received[token]; n > 1 || n == 0 && !mayMiss {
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
		called := slices.ContainsFunc(w.calls, func(c *call) bool { return c.token == token })
		if r.Outcome == jobrecord.Succeeded && !called || r.Outcome != jobrecord.Succeeded && (!logged || r.Error == "") {
			w.t.Errorf("%+v: called %t, logged %t", r, called, logged)
		}
	}
	for _, s := range h.skips {
		counts[s.Outcome] += uint64(s.Times)
		for _, t := range []time.Time{s.ScheduledAt, s.Through} {
			if !slices.ContainsFunc(w.logLines, func(l logLine) bool { return l.outcome == s.Outcome && within(t, l.scheduled, l.through) }) {
				w.t.Errorf("%+v was not logged", s)
			}
		}
	}
	want := jobrecord.Counts{
		Succeeded: counts[jobrecord.Succeeded], Failed: counts[jobrecord.Failed], Interrupted: counts[jobrecord.Interrupted],
		Crashed: counts[jobrecord.Crashed], Skipped: counts[jobrecord.Skipped], Canceled: counts[jobrecord.Canceled],
	}
	if w.wrongClocks { // a scheduled time can be skipped twice, which the history shows as one skip
		want.Skipped = max(want.Skipped, h.finalRecord.Counts.Skipped)
	}
	if h.finalRecord.Counts != want || h.finalRecord.Current != nil {
		w.t.Errorf("the record ends with the counts %+v and the run %+v, want %+v and none", h.finalRecord.Counts, h.finalRecord.Current, want)
	}
	w.t.Logf("%d calls, %d schedules, %+v", len(w.calls), len(h.epochs), want)
}
