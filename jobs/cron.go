package jobs

import (
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/slotmark"
	"github.com/raftlease/raftlease/lease"
)

// The reasons for which a scheduled time is skipped.
const (
	reasonPaused   = "the job was paused"
	reasonMissed   = "a later time was due before it could start, because of an outage or an overrun"
	reasonReplaced = "the schedule was changed before it could start"
	reasonOnce     = "a caller of lease.Once or lease.RunSchedule has run this or a later time"
)

// maxCountedSkips limits how many skipped times are counted, because a wrong clock can cause billions of them.
const maxCountedSkips = 100_000

// cronPlanner decides what a cron job does next.
//
// It keeps one invariant: every time of the record's schedule, from the start of that schedule up to the latest time in
// Record.Times, has an outcome or belongs to the current run. So code that adds a time to Record.Times must also record
// the earlier times that were missed.
type cronPlanner struct {
	*job
	turns       turns
	warnedClock bool // the log already says that the clock is before the job's first time
}

// plan starts at most one run: an operator's request, the scheduled time that is due, or a further attempt. A request and a
// scheduled time that both wait take turns, so that neither can keep the other waiting for ever.
func (c *cronPlanner) plan(p *plan) {
	r := p.record
	if p.now.Before(c.registeredAt) { // the clock was set back
		c.registeredAt = p.now
	}
	c.checkClock(p)
	due := c.dueTime(p)
	afterRequest := len(r.Recent) > 0 && r.Recent[0].Manual
	if (due.IsZero() || !afterRequest) && c.planRequest(p) {
		return
	}
	next := c.schedule.next(p.now.Add(-c.offset))
	if due.IsZero() { // sleep until the turn, instead of waking once more when the time is due
		next = next.Add(c.turns.forScheduledTime(c.job, r, next))
	}
	p.wakeAt(next.Add(c.offset))
	if !c.hasSchedule(r) && !r.Next.IsZero() && !c.takeOverSchedule(p) {
		return
	}
	if !due.IsZero() {
		startAt := due.Add(c.offset + c.turns.forScheduledTime(c.job, r, due))
		if p.isPreview && p.now.Before(startAt) {
			p.wakeAt(startAt)
			return
		}
		c.startOrSkip(p, due, p.now.Sub(startAt))
	}
	paused := r.Pause.Active(p.now)
	if paused {
		p.wakeAt(r.Pause.Until)
	} else if r.Pause != nil {
		r.Pause, p.recordChanged = nil, true
	}
	if r.DropRequests(func(q jobrecord.Request) bool { return !q.Manual && (paused || !due.IsZero()) }) {
		p.recordChanged = true
	}
	if p.run == nil {
		c.planAttempt(p)
	}
}

// planRequest starts a run that an operator has requested, and reports whether there was one.
func (c *cronPlanner) planRequest(p *plan) bool {
	r := p.record
	if !r.Trigger.IsZero() {
		p.run, p.dueSince = &Result{ScheduledAt: r.Trigger, Manual: true, Attempt: 1}, r.Trigger
		r.Trigger = time.Time{}
		return true
	}
	for _, q := range r.Requests() {
		if q.Reason == jobrecord.Rerun {
			p.start(q)
			return true
		}
	}
	return false
}

// planAttempt starts the oldest further attempt that is due, and drops those that are too late.
func (c *cronPlanner) planAttempt(p *plan) {
	for _, q := range p.record.Requests() {
		due, late := c.turns.checkDue(c.job, p, q)
		if !due {
			continue
		}
		if q.Reason == jobrecord.Rerun || c.options.CatchUp == 0 || late <= c.options.CatchUp {
			p.start(q)
			return
		}
		p.recordChanged = p.record.DropRequests(func(other jobrecord.Request) bool { return other == q })
		if !p.isPreview {
			c.config.Logger.Warn("attempt dropped", "job", c.name, "scheduled", q.ScheduledAt, "attempt", q.Attempt, "reason", c.lateReason())
		}
	}
}

// start makes the waiting run q the plan's run.
func (p *plan) start(q jobrecord.Request) {
	p.record.DropRequests(func(other jobrecord.Request) bool { return other == q })
	p.run, p.dueSince = &Result{ScheduledAt: q.ScheduledAt, Manual: q.Manual, Attempt: q.Attempt}, q.At
}

func (j *job) lateReason() string {
	return fmt.Sprintf("%s%v late", jobrecord.ReasonLate, j.options.CatchUp)
}

// dueTime returns the latest time of this replica's schedule that is due and may still run, or the zero time if there
// is none.
func (j *job) dueTime(p *plan) time.Time {
	times, now := p.closedTimes(), p.now.Add(-j.offset)
	after := times.Before(now)
	if after.IsZero() || !j.hasSchedule(p.record) && after.Before(j.registeredAt) {
		after = j.registeredAt
	}
	due := slotmark.LatestDue(j.schedule.next, after, now).UTC()
	// If a later time is already recorded, due may run only if a replica with a fast clock recorded that later time. To
	// be sure of that, the later time must be further in the future than due is in the past. Otherwise a slightly slow
	// clock on this replica would run an outdated time.
	if due.After(now) || !times.IsOpen(due, p.now.Add(now.Sub(due))) || j.predatesJob(p) {
		return time.Time{}
	}
	return due
}

// predatesJob reports whether this replica's clock must be wrong, because it is more than a day before the job's first time,
// and another replica has run the job since. Without such a run, the wrong clock may be the one that registered the job.
func (j *job) predatesJob(p *plan) bool {
	byOther := func(r *Result) bool { return r != nil && r.Replica != j.config.Replica }
	return p.closedTimes().First().Sub(p.now) > 24*time.Hour && (byOther(p.record.LastSuccess) || byOther(p.record.LastFailure))
}

// checkClock logs once that this replica's clock is before the job's first time.
func (c *cronPlanner) checkClock(p *plan) {
	first := p.closedTimes().First()
	behind := first.Sub(p.now) > time.Minute
	switch {
	case !behind || c.warnedClock:
	case c.predatesJob(p):
		c.config.Logger.Error("the clock is before the job existed, so this replica does not run it; "+
			"correct the clock or, if it is right, forget the job", "job", c.name, "clock", p.now, "registered", first)
	default:
		c.config.Logger.Warn("the clock is before the job existed; check the clocks of all replicas", "job", c.name, "clock", p.now, "registered", first)
	}
	c.warnedClock = behind
}

// takeOverSchedule is called when this replica's schedule is not the record's, and reports whether the planner may go on.
// When a time of the record's schedule is due, the replicas with that schedule get one TTL to act. If none does,
// takeOverSchedule assumes that they are gone, and writes this replica's schedule into the record.
func (c *cronPlanner) takeOverSchedule(p *plan) bool {
	idleSince := p.record.Next.Add(p.record.Offset())
	if p.now.Before(idleSince) {
		p.wakeAt(idleSince)
		return true
	}
	if recent := p.record.Recent; len(recent) > 0 && recent[0].Ended.After(idleSince) && !recent[0].Ended.After(p.now) {
		idleSince = recent[0].Ended
	}
	if deadline := idleSince.Add(max(c.config.TTL, maxTurn)); p.now.Before(deadline) {
		p.wakeAt(deadline)
		return false
	}
	c.takeOver(p)
	return true
}

// startOrSkip starts or skips the due time, and records the times before it that were missed.
func (c *cronPlanner) startOrSkip(p *plan, due time.Time, late time.Duration) {
	r, times := p.record, p.closedTimes()
	paused := r.Pause.Active(p.now) || r.Pause != nil && due.Add(c.offset).Before(r.Pause.Until)
	p.dueSince = due.Add(c.offset)
	if previous := times.Before(due); c.hasSchedule(r) && !previous.IsZero() {
		first, reason := c.schedule.next(previous), reasonMissed
		if paused && !first.Add(c.offset).Before(r.Pause.Since) {
			reason = reasonPaused
		}
		p.recordSkipped(c.schedule.next, first, due.Add(-1), reason)
		p.dueSince = first.Add(c.offset)
	}
	switch {
	case !p.mark.IsOpen(due, p.now):
		p.recordSkipped(c.schedule.next, due, due, reasonOnce)
	case paused:
		p.recordSkipped(c.schedule.next, due, due, reasonPaused)
	case c.options.CatchUp > 0 && late > c.options.CatchUp:
		p.recordSkipped(c.schedule.next, due, due, c.lateReason())
	default:
		p.run = &Result{ScheduledAt: due, Attempt: 1}
	}
	times = times.With(due)
	r.Times, p.recordChanged = string(times.Encode()), true
	if c.hasSchedule(r) {
		r.Next = nextOpenTime(c.schedule.next, times, due)
	}
}

// closedTimes returns the scheduled times that have an outcome or a run, and therefore must not start again.
func (p *plan) closedTimes() slotmark.Mark {
	times, _ := slotmark.ParseMark([]byte(p.record.Times))
	return times
}

// recordSkipped records the times of s from first up to limit as skipped.
func (p *plan) recordSkipped(s lease.Schedule, first, limit time.Time, reason string) {
	if first.IsZero() || first.After(limit) {
		return
	}
	result := Result{Outcome: jobrecord.Skipped, Error: reason, ScheduledAt: first.UTC(), Through: first.UTC(), Ended: p.now}
	if last := slotmark.LatestDue(s, first, limit); !last.IsZero() && !last.After(limit) {
		result.Through = last.UTC()
	}
	for t := first; !t.IsZero() && !t.After(limit) && result.Times < maxCountedSkips; t = s(t) {
		result.Times++
	}
	p.record.Add(result)
	p.skipped = append(p.skipped, result)
}

// replaceSchedule makes this replica's schedule, if it has one, that of the record, beginning with its first time after
// start. Times of the former schedule that were due by start are recorded as skipped.
func (j *job) replaceSchedule(p *plan, start time.Time) {
	r, s, times := p.record, j.schedule, p.closedTimes()
	if !r.Next.IsZero() && !r.Next.After(start) {
		p.recordSkipped(recordedSchedule(r), r.Next, start, reasonReplaced)
	}
	r.Schedule, r.Zone, r.Next, p.recordChanged = s.expression, s.zone, time.Time{}, true
	if s.next == nil {
		return
	}
	if j.predatesJob(p) {
		start = times.Latest
	}
	if times.IsOpen(start, start) {
		times = times.With(start) // closes all earlier times
	}
	r.Times, r.Next = string(times.Encode()), nextOpenTime(s.next, times, start)
}

// recordedSchedule parses the record's schedule. If this replica cannot evaluate it, the result is a schedule without
// any times.
func recordedSchedule(r *jobrecord.Record) lease.Schedule {
	zone, err := time.LoadLocation(r.Zone)
	s := parseSchedule(r.Schedule, zone, new(lease.Faults))
	if err != nil || s.next == nil {
		return func(time.Time) time.Time { return time.Time{} }
	}
	return s.next
}

// nextOpenTime returns the first time of s after t that may still run. It passes over times that a replica with a fast
// clock has already closed.
func nextOpenTime(s lease.Schedule, times slotmark.Mark, t time.Time) time.Time {
	for range 8 {
		t = s(t)
		if t.IsZero() || times.IsOpen(t, t) {
			return t.UTC()
		}
	}
	return s(times.Latest).UTC()
}
