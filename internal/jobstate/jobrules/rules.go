// Package jobrules decides every change of a job's record. It reads no clock, calls no store, logs nothing and starts no
// goroutine, so a search can visit every order of its events.
//
// A job's work is a scheduled time, a trigger or a version of a start-up task. A task is a run of such work that waits to
// start. A caller reads the record, begins a [Change], calls the method of an event, and stores the record atomically.
// docs/design/jobs.md has the table of states and events.
package jobrules

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/internal/jobstate/slotmark"
	"github.com/raftlease/raftlease/lease"
)

const (
	// MaxBackoff is the delay at which the doubling of a backoff ends.
	MaxBackoff = time.Minute

	// MaxTurn is above the time that any replica lets pass before it competes for a scheduled time.
	MaxTurn = time.Second

	// MaxReruns is the number of tasks at which a job accepts no further rerun of a single time.
	MaxReruns = 16

	// MaxTasks is the number of tasks at which a job with EveryTime begins no further time, until attempts have ended.
	MaxTasks = 64
)

// Replica is a job as one process has it. That of an operator has only Parse. Package jobs describes the options.
type Replica struct {
	Job       string           // the name of the job
	Name, URL string           // of the process
	Parse     jobrecord.Parser // for schedules other than the replica's own; may be nil

	Kind           string
	Schedule, Zone string
	Next           lease.Schedule
	Offset         time.Duration // the delay that the jitter adds
	Shards         int
	Version        string

	TTL, Backoff, Timeout, CatchUp time.Duration
	Attempts                       int
	Restartable, EveryTime         bool

	// Join sets the following.
	JoinedAt    time.Time
	maxFailures int    // the failures of Version at which this replica gives up; 0 for never
	knownToken  uint64 // that of the last failure before this replica joined
}

// Join notes the state in which a replica finds its job when it starts.
func (p *Replica) Join(r *jobrecord.Record, now time.Time) {
	p.JoinedAt = now
	if r.LastFailure != nil {
		p.knownToken = r.LastFailure.Token
	}
	// A replica that starts after all attempts were used up gets the same number of attempts again. Otherwise the
	// service could never start again with this version.
	if p.Attempts > 0 {
		p.maxFailures = p.Attempts * (p.version(r).Failures/p.Attempts + 1)
	}
}

// BackoffAfter returns the delay after the given number of failures in a row.
func (p *Replica) BackoffAfter(failures int) time.Duration {
	first := cmp.Or(p.Backoff, time.Second)
	delay := first
	for ; failures > 1 && delay < MaxBackoff; failures-- {
		delay *= 2
	}
	return min(delay, max(first, MaxBackoff))
}

func (p *Replica) parse(g jobrecord.Range) lease.Schedule {
	switch {
	case g.Schedule == p.Schedule && g.Zone == p.Zone:
		return p.Next
	case p.Parse != nil:
		return p.Parse(g)
	}
	return nil
}

// RecordedSchedule returns the record's schedule. If the replica cannot evaluate it, the result has no times.
func (p *Replica) RecordedSchedule(r *jobrecord.Record) lease.Schedule {
	if s := p.parse(jobrecord.Range{Schedule: r.Schedule, Zone: r.Zone}); s != nil {
		return s
	}
	return func(time.Time) time.Time { return time.Time{} }
}

// Change is one atomic change of a record by one replica. If an event returns an error, discard the record.
type Change struct {
	Record  *jobrecord.Record
	Now     time.Time
	replica *Replica

	Outcomes []jobrecord.Result // what the events have recorded
	TooLate  []jobrecord.Task   // the attempts that they have dropped because of CatchUp

	plan      Plan
	times     slotmark.Mark // timesText, parsed
	timesText string
}

// Begin starts a change of r, which the events modify in place.
func (p *Replica) Begin(r *jobrecord.Record, now time.Time) *Change {
	r.Reconcile(p.parse)
	return &Change{Record: r, Now: now, replica: p}
}

func (c *Change) add(result jobrecord.Result) {
	c.Record.Add(result)
	c.Outcomes, c.plan.Changed = append(c.Outcomes, result), true
}

// removeTasks removes the tasks that match, and returns them.
func (c *Change) removeTasks(match func(jobrecord.Task) bool) (removed []jobrecord.Task) {
	c.Record.Tasks = slices.DeleteFunc(c.Record.Tasks, func(t jobrecord.Task) bool {
		matches := match(t)
		if matches {
			removed, c.plan.Changed = append(removed, t), true
		}
		return matches
	})
	return removed
}

// dropTasks gives up the tasks that match. A scheduled time that has had no attempt is skipped with the reason.
func (c *Change) dropTasks(reason string, match func(jobrecord.Task) bool) {
	r := c.Record
	for _, t := range c.removeTasks(match) {
		at := t.ScheduledAt
		r.Parked = slices.DeleteFunc(r.Parked, func(p jobrecord.Parked) bool { return !p.Lasting && p.ScheduledAt.Equal(at) })
		if t.Reason == jobrecord.Scheduled {
			c.skipOne(at, reason)
		} else if r.EveryTime && t.Manual && !t.IsRequest() && !r.IsUnfinished(at) {
			r.AddUnfinished(jobrecord.Range{From: at, Through: at, Times: 1})
		}
	}
}

func isFor(at time.Time) func(jobrecord.Task) bool {
	return func(t jobrecord.Task) bool { return t.ScheduledAt.Equal(at) }
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }
func later(a, b time.Time) time.Time   { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
