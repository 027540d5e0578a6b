package jobs

import (
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/jobrecord"
	"github.com/raftlease/raftlease/internal/slotmark"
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
	registeredAt time.Time // when this replica registered the job
	retry        retryTimer
}

func (c *cronPlanner) plan(p *plan) {
	r := p.record
	if !r.Trigger.IsZero() {
		p.run = &Result{ScheduledAt: r.Trigger, Manual: true, Attempt: 1}
		r.Trigger = time.Time{}
		return
	}
	if p.now.Before(c.registeredAt) { // the clock was set back
		c.registeredAt = p.now
	}
	due := c.dueTime(p)
	if !c.hasSchedule(r) && !r.Next.IsZero() {
		p.wakeAt(r.Next)
		if !p.now.Before(r.Next) && !c.takeOverSchedule(p, due) {
			return
		}
	}
	if !due.IsZero() {
		c.startOrSkip(p, due)
	}
	paused := r.Pause.Active(p.now)
	if paused {
		p.wakeAt(r.Pause.Until)
	} else if r.Pause != nil {
		r.Pause, p.recordChanged = nil, true
	}
	switch failure := r.LastFailure; {
	case r.Retry == nil:
	case !due.IsZero() || failure == nil || paused && !failure.Manual:
		r.Retry, p.recordChanged = nil, true
	case c.retry.checkDue(c.job, p):
		p.run = &Result{ScheduledAt: failure.ScheduledAt, Manual: failure.Manual, Attempt: failure.Attempt + 1}
	}
	p.wakeAt(c.schedule.next(p.now))
}

// dueTime returns the latest time of this replica's schedule that is due and may still run, or the zero time if there
// is none.
func (c *cronPlanner) dueTime(p *plan) time.Time {
	times := p.closedTimes()
	after := times.Before(p.now)
	if after.IsZero() || !c.hasSchedule(p.record) && after.Before(c.registeredAt) {
		after = c.registeredAt
	}
	due := slotmark.LatestDue(c.schedule.next, after, p.now).UTC()
	// If a later time is already recorded, due may run only if a replica with a fast clock recorded that later time. To
	// be sure of that, the later time must be further in the future than due is in the past. Otherwise a slightly slow
	// clock on this replica would run an outdated time.
	if due.After(p.now) || !times.IsOpen(due, p.now.Add(p.now.Sub(due))) {
		return time.Time{}
	}
	return due
}

// takeOverSchedule is called when a time of the record's schedule is due, and this replica has a different schedule.
// Replicas with the record's schedule get one TTL to act. If none does, takeOverSchedule assumes that they are gone,
// writes this replica's schedule into the record and returns true.
func (c *cronPlanner) takeOverSchedule(p *plan, due time.Time) bool {
	idleSince := p.record.Next
	if recent := p.record.Recent; len(recent) > 0 && recent[0].Ended.After(idleSince) && !recent[0].Ended.After(p.now) {
		idleSince = recent[0].Ended
	}
	if deadline := idleSince.Add(c.config.TTL); p.now.Before(deadline) {
		p.wakeAt(deadline)
		return false
	}
	start := p.now
	if !due.IsZero() {
		start = due.Add(-1)
	}
	p.replaceSchedule(c.schedule, start)
	return true
}

// startOrSkip starts or skips the due time, and records the times before it that were missed.
func (c *cronPlanner) startOrSkip(p *plan, due time.Time) {
	r, times := p.record, p.closedTimes()
	paused := func(t time.Time) bool { return r.Pause.Active(p.now) || r.Pause != nil && t.Before(r.Pause.Until) }
	if previous := times.Before(due); c.hasSchedule(r) && !previous.IsZero() {
		first, reason := c.schedule.next(previous), reasonMissed
		if paused(due) && !first.Before(r.Pause.Since) {
			reason = reasonPaused
		}
		p.recordSkipped(c.schedule.next, first, due.Add(-1), reason)
	}
	switch {
	case !p.mark.IsOpen(due, p.now):
		p.recordSkipped(c.schedule.next, due, due, reasonOnce)
	case paused(due):
		p.recordSkipped(c.schedule.next, due, due, reasonPaused)
	case c.options.CatchUp > 0 && p.now.Sub(due) > c.options.CatchUp:
		p.recordSkipped(c.schedule.next, due, due, fmt.Sprintf("it would have started more than %v late", c.options.CatchUp))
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

// replaceSchedule makes s the record's schedule, beginning with the first time of s after start. Times of the former
// schedule that were due by start are recorded as skipped. s is zero if the job no longer has a schedule.
func (p *plan) replaceSchedule(s schedule, start time.Time) {
	r, times := p.record, p.closedTimes()
	if !r.Next.IsZero() && !r.Next.After(start) {
		p.recordSkipped(recordedSchedule(r), r.Next, start, reasonReplaced)
	}
	r.Schedule, r.Zone, r.Next, p.recordChanged = s.expression, s.zone, time.Time{}, true
	if s.next == nil {
		return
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
