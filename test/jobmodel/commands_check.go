package jobmodel

import (
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

// reactionTime is how long a healthy replica may take to act on a change of the record: one poll, the delay that spreads
// runs, and the calls.
const reactionTime = ttl/3 + time.Second

func overlapsAny(commands []command, from, until time.Time) bool {
	return slices.ContainsFunc(commands, func(c command) bool { return !c.from.After(until) && !c.until.Before(from) })
}

// isRerun reports whether a manual run for scheduledAt is a rerun. Otherwise it is a triggered run.
func (w *world) isRerun(scheduledAt time.Time) bool {
	return slices.ContainsFunc(w.reruns, func(c command) bool { return c.accepted && c.scheduledAt.Equal(scheduledAt) })
}

// rerunSince reports whether a rerun of the call's time was requested while or after earlier started, and before c.
func (w *world) rerunSince(earlier, c *call) bool {
	return slices.ContainsFunc(w.reruns, func(r command) bool {
		return r.scheduledAt.Equal(c.scheduledAt) && r.until.After(earlier.start.Add(-ttl)) && r.from.Before(c.start)
	})
}

// checkCancels checks that Cancel ends the run in progress, that such a run gets no further attempt, and that no other
// run is recorded as canceled.
func (w *world) checkCancels(h history) {
	for _, cancel := range w.cancels {
		for _, c := range w.calls {
			if !c.start.Before(cancel.from) || !c.end.After(cancel.until) || w.faultOverlaps(c.start, c.end) {
				continue
			}
			if !cancel.accepted && cancel.tries == 1 {
				w.t.Errorf("%s, during the call %+v", cancel.what, *c)
			}
			if c.end.Sub(cancel.until) > reactionTime {
				w.t.Errorf("the call %+v went on after the cancel at %v", *c, cancel.until)
			}
			recorded := h.runs[c.token]
			endedByItself := c.outcome != jobrecord.Interrupted && c.outcome == recorded.Outcome
			if recorded.Outcome != jobrecord.Canceled && !endedByItself {
				w.t.Errorf("the call %+v was canceled at %v, but is recorded as %s", *c, cancel.until, recorded.Outcome)
			}
			w.checkNotRetried(h, recorded)
		}
	}
	for _, r := range h.runs {
		if r.Outcome != jobrecord.Canceled {
			continue
		}
		if !w.wrongClocks && !overlapsAny(w.cancels, r.Started, r.Ended.Add(time.Millisecond)) {
			w.t.Errorf("no command canceled %+v", r)
		}
		w.checkNotRetried(h, r)
	}
}

func (w *world) checkNotRetried(h history, canceled jobrecord.Result) {
	if next, ok := h.nextOfSameTime(canceled); ok && next.Attempt != 1 {
		w.t.Errorf("%+v was retried as %+v, although it was canceled", canceled, next)
	}
}

// nextOfSameTime returns the first run after r that is for the same time.
func (h history) nextOfSameTime(r jobrecord.Result) (jobrecord.Result, bool) {
	for _, token := range slices.Sorted(maps.Keys(h.runs)) {
		if next := h.runs[token]; token > r.Token && next.ScheduledAt.Equal(r.ScheduledAt) && (next.Manual == r.Manual || next.Manual) {
			return next, true
		}
	}
	return jobrecord.Result{}, false
}

// checkRequests checks that every acknowledged trigger and rerun is followed by its run, unless it was canceled while
// it waited, and that there are no other manual runs.
func (w *world) checkRequests(h history) {
	results := slices.Collect(maps.Values(h.runs))
	served := func(requested time.Time, match func(jobrecord.Result) bool) bool {
		return w.droppedByCancel(h, requested) || slices.ContainsFunc(results, func(r jobrecord.Result) bool {
			return r.Manual && match(r) && (w.wrongClocks || r.Ended.After(requested))
		})
	}
	for _, requested := range w.triggers {
		if !served(requested, func(r jobrecord.Result) bool { return !w.isRerun(r.ScheduledAt) }) {
			w.t.Errorf("no run follows the trigger at %v", requested)
		}
	}
	allowed := w.triggerAttempts
	for _, c := range w.reruns {
		allowed += c.tries
		if c.named.IsZero() {
			w.checkDefaultRerun(results, c)
		} else {
			w.checkNamedRerun(results, c)
		}
		if c.accepted && !served(c.from, func(r jobrecord.Result) bool { return r.ScheduledAt.Equal(c.scheduledAt) }) {
			w.t.Errorf("no run follows the rerun of %v, requested at %v", c.scheduledAt, c.from)
		}
	}
	for _, r := range results {
		if r.Manual && r.Attempt == 1 {
			allowed--
		}
	}
	if allowed < 0 {
		w.t.Errorf("there are %d more manual runs than triggers and reruns", -allowed)
	}
}

// droppedByCancel reports whether a cancel may have dropped work that has waited since the given time. That takes a
// cancel which ended no run, before the job was idle for long enough to start the work.
func (w *world) droppedByCancel(h history, waitingSince time.Time) bool {
	idle := w.firstIdleTime(waitingSince)
	return slices.ContainsFunc(w.cancels, func(cancel command) bool {
		endedRun := cancel.tries == 1 && slices.ContainsFunc(w.calls, func(c *call) bool {
			return c.start.Before(cancel.from) && c.end.After(cancel.until) && h.runs[c.token].Outcome == jobrecord.Canceled
		})
		return !endedRun && !cancel.until.Before(waitingSince) && cancel.from.Before(idle)
	})
}

// firstIdleTime returns the first time by which work that is due at t must have started: the job has been free of runs
// and faults for reactionTime.
func (w *world) firstIdleTime(t time.Time) time.Time {
	for ; ; t = t.Add(reactionTime / 4) {
		until := t.Add(reactionTime)
		busy := slices.ContainsFunc(w.calls, func(c *call) bool { return c.start.Before(until) && c.end.After(t) })
		if !busy && !w.faultOverlaps(t, until) {
			return until
		}
	}
}

// checkNamedRerun checks that a rerun of a given time was accepted, unless that time was running or the record may have
// had another schedule.
func (w *world) checkNamedRerun(results []jobrecord.Result, c command) {
	running := slices.ContainsFunc(results, func(r jobrecord.Result) bool {
		return r.ScheduledAt.Equal(c.named) && !r.Started.After(c.until) && r.Ended.Add(ttl).After(c.from)
	})
	if c.accepted && !c.scheduledAt.Equal(c.named) || !c.accepted && !running && w.expression == slowSchedule {
		w.t.Errorf("at %v, %s", c.from, c.what)
	}
}

// checkDefaultRerun checks that a rerun without a time chose one that had not succeeded.
func (w *world) checkDefaultRerun(results []jobrecord.Result, c command) {
	var last jobrecord.Result
	for _, r := range results {
		if r.ScheduledAt.Equal(c.scheduledAt) && r.Ended.Add(ttl).Before(c.from) && r.Token > last.Token {
			last = r
		}
	}
	repeated := slices.ContainsFunc(results, func(r jobrecord.Result) bool {
		return r.ScheduledAt.Equal(c.scheduledAt) && r.Token > last.Token && r.Started.Before(c.from)
	})
	if c.accepted && !w.wrongClocks && last.Outcome == jobrecord.Succeeded && !repeated {
		w.t.Errorf("the rerun at %v chose a time that had succeeded: %+v", c.from, last)
	}
}

// checkAttempts checks that a run which did not succeed gets its next attempt. Only a cancel, a pause, a rerun of the
// same time or, for a scheduled run, a later scheduled time ends the attempts. A trigger never does.
func (w *world) checkAttempts(h history) {
	for _, r := range h.runs {
		if r.Outcome == jobrecord.Succeeded || r.Outcome == jobrecord.Canceled || r.Attempt == w.maxAttempts || w.wrongClocks {
			continue
		}
		if next, ok := h.nextOfSameTime(r); ok {
			if next.Attempt != r.Attempt+1 && next.Attempt != 1 {
				w.t.Errorf("%+v is followed by %+v", r, next)
			}
			continue
		}
		backoff := w.backoff << (r.Attempt - 1)
		deadline := w.firstIdleTime(r.Ended.Add(backoff + ttl/3)) // the replica that failed waits for up to one poll more
		superseded := slices.ContainsFunc(w.expressions, func(expression string) bool {
			return !r.Manual && deadline.Truncate(periods[expression]).After(r.ScheduledAt)
		})
		paused := !r.Manual && slices.ContainsFunc(w.pauses, func(p interval) bool { return p.until.After(r.Started) && p.from.Before(deadline) })
		if !superseded && !paused && !overlapsAny(w.cancels, r.Started, deadline) && deadline.Before(w.end) {
			w.t.Errorf("%+v got no further attempt by %v", r, deadline)
		}
	}
}
