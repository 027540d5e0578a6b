package jobview

import (
	"cmp"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/jobs"
)

// The layouts of a time before its zone. A trigger, and an interval such as 1500ms, have times with a fraction of a second.
const (
	secondsLayout = "2006-01-02 15:04:05"
	exactLayout   = "2006-01-02 15:04:05.999"
)

// FormatTime returns a time of job in the zone in which ParseTime reads it, so that the result means the same with and
// without the zone at its end. If the job has no such zone, the time is local.
func FormatTime(t time.Time, job jobs.Status) string {
	return formatTime(t, secondsLayout, zoneOf(job), time.Local)
}

// formatTime formats t in zone, or in local if zone is nil. It writes an offset in place of an abbreviation that has
// another meaning in local, as CST has in Shanghai and in Chicago.
func formatTime(t time.Time, layout string, zone, local *time.Location) string {
	t = t.In(cmp.Or(zone, local))
	name, _ := t.Zone()
	if read := findZone(name, t.Format(time.DateOnly), t, local, zone); read == nil || t.In(read).Format(layout) != t.Format(layout) {
		return t.Format(layout + " -0700")
	}
	return t.Format(layout + " MST")
}

// zoneOf returns the zone of a job's schedule. It returns nil if the job has no schedule, or if its zone is unknown here.
func zoneOf(job jobs.Status) *time.Location {
	if job.Kind != jobs.KindCron || job.Zone == "Local" { // the replicas' local zone need not be ours
		return nil
	}
	zone, _ := time.LoadLocation(job.Zone) // UTC for @every
	return zone
}

// relativeTime returns t as "5m ago" or "in 5m".
func relativeTime(t, now time.Time) string {
	if t.After(now) {
		return "in " + roughDuration(t.Sub(now))
	}
	return roughDuration(now.Sub(t)) + " ago"
}

// roughDuration is like text.FormatAge, but keeps the minutes after hours: a run in 5h59m is not "in 5h".
func roughDuration(d time.Duration) string {
	if d < time.Hour || d >= 48*time.Hour {
		return text.FormatAge(d)
	}
	return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
}

// describeMoment returns t both as a date and relative to now, or "" if t is zero.
func describeMoment(t time.Time, job jobs.Status, now time.Time) string {
	if t.IsZero() {
		return ""
	}
	return FormatTime(t, job) + " (" + relativeTime(t, now) + ")"
}
