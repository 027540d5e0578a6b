package jobview

import (
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/cronexpr"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

// shownNextTimes is how many future scheduled times "jobs show" lists.
const shownNextTimes = 3

// futureTimes returns the next scheduled times of job after now, with their jitter. Status.Upcoming starts at the first
// time that has not run, which is in the past while the job is paused or late.
func futureTimes(job jobs.Status, now time.Time) []time.Time {
	if job.Next.IsZero() {
		return nil
	}
	known := job.Upcoming
	if len(known) == 0 {
		known = []time.Time{job.Next}
	}
	schedule := cronexpr.OfRange(jobs.Range{Schedule: job.Schedule, Zone: job.Zone})
	if job.Next.After(now) || schedule == nil {
		return slices.DeleteFunc(slices.Clone(known), func(t time.Time) bool { return !t.After(now) })
	}
	var times []time.Time
	offset := time.Duration(job.OffsetMillis) * time.Millisecond
	for t := schedule(now.Add(-offset)); !t.IsZero() && len(times) < shownNextTimes; t = schedule(t) {
		times = append(times, t.Add(offset))
	}
	return times
}

// describeZoneAssumption returns what the times that this process computes for job depend on, or "" if the replicas get the same.
func describeZoneAssumption(job jobs.Status) string {
	if job.Zone == "Local" {
		return ", if the replicas have this machine's time zone"
	}
	schedule := cronexpr.OfRange(jobs.Range{Schedule: job.Schedule, Zone: job.Zone})
	offset := time.Duration(job.OffsetMillis) * time.Millisecond
	hasZoneRules := job.Zone != "UTC" && !strings.HasPrefix(job.Schedule, "@every")
	if hasZoneRules && schedule != nil && !jobrecord.IsTimeOf(schedule, job.Next.Add(-offset)) {
		return ", if the replicas have this machine's rules for the zone"
	}
	return ""
}

// isPausedAt reports whether the job's present pause lasts until after t.
func isPausedAt(job jobs.Status, t time.Time) bool {
	return !job.PausedSince.IsZero() && (job.PausedUntil.IsZero() || t.Before(job.PausedUntil))
}

// writeNextTimes calls field for each line of "jobs show" about what the job starts next. No "next" time is in the past.
func writeNextTimes(field func(label, value string), job jobs.Status, now time.Time) {
	isPaused := !job.PausedSince.IsZero()
	if !isPaused && !job.Next.After(now) {
		field("Due since", describeMoment(job.Next, job, now))
	}
	label := "Next time"
	for _, t := range futureTimes(job, now) {
		line := describeMoment(t, job, now)
		if isPausedAt(job, t) {
			line += ", during the pause"
		}
		if !t.Equal(job.Next) { // only that time comes from the replicas
			line += describeZoneAssumption(job)
		}
		field(label, line)
		label = "Then"
	}
	switch {
	case job.RetryAt.IsZero():
	case isPausedAt(job, job.RetryAt) && job.Requested == 0: // the attempts of a requested run ignore a pause
		field("Next attempt", "after the pause")
	case job.RetryAt.After(now):
		field("Next attempt", describeMoment(job.RetryAt, job, now))
	default:
		field("Next attempt", "due since "+describeMoment(job.RetryAt, job, now))
	}
}
