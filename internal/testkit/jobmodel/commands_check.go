package jobmodel

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs/jobstatus"
)

// reactionTime is how long a healthy replica may take to act on a change of the record: one poll, the delay that spreads
// runs, and the calls.
const reactionTime = ttl/3 + time.Second

func overlapsAny(commands []command, from, until time.Time) bool {
	return slices.ContainsFunc(commands, func(c command) bool { return !c.from.After(until) && !c.until.Before(from) })
}

// covered reports whether one of the commands may have applied to the scheduled time t within the interval.
func covered(commands []command, t, from, until time.Time) bool {
	return slices.ContainsFunc(commands, func(c command) bool { return c.covers(t) && !c.from.After(until) && !c.until.Before(from) })
}

// longestTurn returns how long all replicas may let a task wait.
func (w *world) longestTurn() time.Duration {
	if w.options.Restartable || w.config.MaxRuns > 0 {
		return 12 * time.Second
	}
	return reactionTime
}

// checkCancels checks that Cancel ends the run in progress, that such a run gets no further attempt, and that no other
// run is recorded as canceled.
func (w *world) checkCancels(h history) {
	for _, cancel := range w.cancels {
		for _, c := range w.calls {
			if !c.start.Before(cancel.from) || !c.end.After(cancel.until) || w.disturbed(c.start, c.end) {
				continue
			}
			if !cancel.accepted && cancel.tries == 1 {
				w.t.Errorf("%s, during the call %+v", cancel.what, *c)
			}
			if c.end.Sub(cancel.until) > reactionTime {
				w.t.Errorf("the call %+v went on after the cancel at %v", *c, cancel.until)
			}
			recorded := h.runs[c.token]
			endedByItself := c.outcome != jobstatus.OutcomeInterrupted && c.outcome == recorded.Outcome
			// A shutdown can reach the run before a poll shows the cancel. The run must still not start again.
			stoppedFirst := recorded.Outcome == jobstatus.OutcomeInterrupted && slices.ContainsFunc(w.faults, func(f interval) bool {
				return strings.HasPrefix(f.what, deployment) && !f.from.After(c.end) && !f.until.Before(c.end)
			})
			if recorded.Outcome != jobstatus.OutcomeCanceled && !endedByItself && !stoppedFirst {
				w.t.Errorf("the call %+v was canceled at %v, but is recorded as %s", *c, cancel.until, recorded.Outcome)
			}
			w.checkNotRetried(h, recorded)
		}
	}
	for _, r := range h.runs {
		if r.Outcome != jobstatus.OutcomeCanceled {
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
	for _, next := range h.runsFor(r.ScheduledAt) {
		if next.Token > r.Token {
			return next, true
		}
	}
	return jobrecord.Result{}, false
}

// checkRequests checks that every acknowledged trigger and rerun is followed by its run, unless it was canceled while
// it waited, and that there are no other manual runs.
func (w *world) checkRequests(h history) {
	for _, c := range slices.Concat(w.triggers, w.reruns) {
		isTrigger := strings.HasPrefix(c.what, "trigger")
		served := slices.ContainsFunc(h.ordered, func(r jobrecord.Result) bool {
			return r.Manual && c.covers(r.ScheduledAt) && (w.wrongClocks || r.Ended.After(c.from)) && (!isTrigger || r.ScheduledAt.Before(c.until.Add(atOnce)))
		})
		dropped := w.droppedByCancel(h, c.from) || (!isTrigger && (c.scheduledAt.IsZero() || covered(w.dismissals, c.scheduledAt, c.from, w.end)))
		if (c.accepted || isTrigger) && !served && !dropped {
			w.t.Errorf("no run follows the %s at %v", c.what, c.from)
		}
	}
	for _, r := range h.ordered {
		at := r.ScheduledAt
		if r.Manual && !overlapsAny(w.triggers, at.Add(-atOnce), at.Add(atOnce)) && !covered(w.reruns, at, time.Time{}, w.end) {
			w.t.Errorf("no command asked for %+v", r)
		}
	}
}

// droppedByCancel reports whether a cancel may have dropped work that has waited since the given time. That takes a
// cancel which ended no run, before the job was idle for long enough to start the work.
func (w *world) droppedByCancel(h history, waitingSince time.Time) bool {
	idle := w.firstIdleTime(waitingSince)
	return slices.ContainsFunc(w.cancels, func(cancel command) bool {
		endedRun := cancel.tries == 1 && slices.ContainsFunc(w.calls, func(c *call) bool {
			return c.start.Before(cancel.from) && c.end.After(cancel.until) && h.runs[c.token].Outcome == jobstatus.OutcomeCanceled
		})
		return !endedRun && !cancel.until.Before(waitingSince) && cancel.from.Before(idle)
	})
}

// firstIdleTime returns the first time by which work that is due at t must have started: the job has been free of runs
// and faults for the longest turn.
func (w *world) firstIdleTime(t time.Time) time.Time {
	for ; ; t = t.Add(reactionTime / 4) {
		until := t.Add(w.longestTurn())
		busy := slices.ContainsFunc(w.calls, func(c *call) bool { return c.start.Before(until) && c.end.After(t) })
		if !busy && !w.faultOverlaps(t, until) {
			return until
		}
	}
}

// attemptDeadline returns the time by which a further attempt for the scheduled time at must have started, if it is due at due.
//
// Other work that goes first can become due while the replicas wait for their turn. They then wait for their turn for that work,
// so the job stays idle for up to two turns. That work has its own deadline, so no idle time goes unchecked.
func (w *world) attemptDeadline(at, due time.Time) time.Time {
	deadline := w.firstIdleTime(due)
	for _, c := range w.calls { // as in firstIdleTime; the record has a start that is a few milliseconds earlier
		if c.start.Before(deadline) {
			continue
		}
		if c.scheduledAt.Equal(at) || c.start.Sub(deadline) > w.longestTurn() {
			break
		}
		deadline = w.firstIdleTime(c.start)
	}
	return deadline
}

// restarts reports whether r must start again as the same attempt, by G11 or because its function was never called.
func (w *world) restarts(r jobrecord.Result) bool {
	return r.Outcome == jobstatus.OutcomeInterrupted && ((w.options.Restartable && strings.HasPrefix(r.Error, errShutdown.Error())) || !w.wasCalled(r))
}

func (w *world) wasCalled(r jobrecord.Result) bool {
	return slices.ContainsFunc(w.calls, func(c *call) bool { return c.token == r.Token })
}

// checkAttempts checks what follows each run: its restart or next attempt in time, a rerun that was asked for, or nothing.
func (w *world) checkAttempts(h history) {
	for _, r := range h.ordered {
		at, want, due := r.ScheduledAt, r.Attempt+1, r.Ended.Add(min(w.options.Backoff<<(r.Attempt-1), cmp.Or(w.options.MaxBackoff, time.Minute)))
		if w.restarts(r) {
			want, due = r.Attempt, r.Ended
		}
		owed := r.Outcome != jobstatus.OutcomeSucceeded && r.Outcome != jobstatus.OutcomeCanceled && want <= w.options.Attempts && r.Error != errPermanent.Error()
		next, followed := h.nextOfSameTime(r)
		isRerun := next.Manual && next.Attempt == 1 && slices.ContainsFunc(w.reruns, func(c command) bool {
			isBackfill := !c.bounds.from.IsZero() // it runs the time again, whatever has run since the request
			return c.covers(at) && (w.wrongClocks || ((isBackfill || c.until.After(r.Ended)) && c.from.Before(next.Started) && (c.named || r.Outcome != jobstatus.OutcomeSucceeded)))
		})
		skippedEarly := w.wrongClocks && r.Manual && !next.Manual
		reportedLate := r.Outcome == jobstatus.OutcomeCrashed && !w.wasCalled(r) && next.Attempt == r.Attempt && next.Manual == r.Manual
		if followed && !isRerun && !skippedEarly && !reportedLate && (!owed || next.Attempt != want || next.Manual != r.Manual) {
			w.t.Errorf("%+v is followed by %+v", r, next)
		}
		if !owed || w.wrongClocks {
			continue
		}
		deadline := w.attemptDeadline(at, due)
		superseded := slices.ContainsFunc(slices.Concat(h.ordered, h.skips), func(o jobrecord.Result) bool {
			return !o.Manual && cmp.Or(o.Through, o.ScheduledAt).After(at) && o.ScheduledAt.Before(deadline) && !strings.Contains(o.Error, "paused")
		})
		paused := !w.restarts(r) && slices.ContainsFunc(w.pauses, func(p interval) bool { return p.overlaps(r.Started, deadline) })
		late := w.options.CatchUp > 0 && (deadline.Sub(due) > w.options.CatchUp || (r.Outcome == jobstatus.OutcomeCrashed && r.Ended.Sub(r.Started) > time.Minute))
		late = late || (w.options.CatchUp > 0 && !w.wasCalled(r) && deadline.Sub(at) > w.options.CatchUp)
		excused := late || ((superseded || paused) && !r.Manual && !w.hasEveryTime(r.Started, deadline)) || covered(slices.Concat(w.cancels, w.dismissals), at, r.Started, deadline)
		if (followed && next.Started.After(deadline) && !isRerun) || ((!followed || next.Started.After(deadline)) && !excused && deadline.Before(w.end)) {
			w.t.Errorf("%+v got no further attempt by %v", r, deadline)
		}
	}
}
