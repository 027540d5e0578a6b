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

// maxCountedSkips bounds the work of counting skipped times, of which a wrong clock can cause billions.
const maxCountedSkips = 100_000

// cronPlanner decides what a cron job does next.
//
// It keeps one invariant: every time of the record's schedule, from its start up to the latest one in
// Record.Times, has an outcome or is the current run. So whatever adds a time to Record.Times also
// records the times that it passes over.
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
		r.Pause, p.changed = nil, true
	}
	switch failure := r.LastFailure; {
	case r.Retry == nil:
	case !due.IsZero() || failure == nil || paused && !failure.Manual:
		r.Retry, p.changed = nil, true
	case c.retry.expired(c.job, p):
		p.run = &Result{ScheduledAt: failure.ScheduledAt, Manual: failure.Manual, Attempt: failure.Attempt + 1}
	}
	p.wakeAt(c.schedule.next(p.now))
}

// dueTime returns the latest time of this replica's schedule if it is due and may still run.
func (c *cronPlanner) dueTime(p *plan) time.Time {
	times := p.closedTimes()
	after := times.Before(p.now)
	if after.IsZero() || !c.hasSchedule(p.record) && after.Before(c.registeredAt) {
		after = c.registeredAt
	}
	due := slotmark.LatestDue(c.schedule.next, after, p.now).UTC()
	// A time below a recorded one may run only if that was recorded by a fast clock. It must be further
	// ahead than this time is late; otherwise a slightly slow clock here would run a stale time.
	if due.After(p.now) || !times.IsOpen(due, p.now.Add(p.now.Sub(due))) {
		return time.Time{}
	}
	return due
}

// takeOverSchedule is called when a time of the record's schedule is due, and this replica has another schedule.
// The replicas with the record's schedule go first. If none acts within a TTL, takeOverSchedule assumes that they
// are gone, replaces the schedule and returns true.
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
		p.skip(c.schedule.next, first, due.Add(-1), reason)
	}
	switch {
	case !p.mark.IsOpen(due, p.now):
		p.skip(c.schedule.next, due, due, reasonOnce)
	case paused(due):
		p.skip(c.schedule.next, due, due, reasonPaused)
	case c.options.CatchUp > 0 && p.now.Sub(due) > c.options.CatchUp:
		p.skip(c.schedule.next, due, due, fmt.Sprintf("it would have started more than %v late", c.options.CatchUp))
	default:
		p.run = &Result{ScheduledAt: due, Attempt: 1}
	}
	times = times.With(due)
	r.Times, p.changed = string(times.Encode()), true
	if c.hasSchedule(r) {
		r.Next = nextOpen(c.schedule.next, times, due)
	}
}

// closedTimes returns the scheduled times that have an outcome or a run, and therefore must not start again.
func (p *plan) closedTimes() slotmark.Mark {
	times, _ := slotmark.ParseMark([]byte(p.record.Times))
	return times
}

// skip records the times of s from first up to limit as skipped.
func (p *plan) skip(s lease.Schedule, first, limit time.Time, reason string) {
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

// replaceSchedule makes s the record's schedule, with its first time after start. The times of the
// former schedule that were due by then are skipped. s is zero if the job has no schedule any more.
func (p *plan) replaceSchedule(s schedule, start time.Time) {
	r, times := p.record, p.closedTimes()
	if !r.Next.IsZero() && !r.Next.After(start) {
		p.skip(recordedSchedule(r), r.Next, start, reasonReplaced)
	}
	r.Schedule, r.Zone, r.Next, p.changed = s.expression, s.zone, time.Time{}, true
	if s.next == nil {
		return
	}
	if times.IsOpen(start, start) {
		times = times.With(start) // closes all earlier times
	}
	r.Times, r.Next = string(times.Encode()), nextOpen(s.next, times, start)
}

// recordedSchedule parses the record's schedule. One that this replica cannot evaluate has no times.
func recordedSchedule(r *jobrecord.Record) lease.Schedule {
	zone, err := time.LoadLocation(r.Zone)
	s := parseSchedule(r.Schedule, zone, new(lease.Faults))
	if err != nil || s.next == nil {
		return func(time.Time) time.Time { return time.Time{} }
	}
	return s.next
}

// nextOpen returns the first time of s after t, or a later one if a fast clock has already closed it.
func nextOpen(s lease.Schedule, times slotmark.Mark, t time.Time) time.Time {
	for range 8 {
		t = s(t)
		if t.IsZero() || times.IsOpen(t, t) {
			return t.UTC()
		}
	}
	return s(times.Latest).UTC()
}
