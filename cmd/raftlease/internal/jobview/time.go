package jobview

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cmd/raftlease/internal/text"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// localTimeLayout names the zone, so that "jobs rerun" can read the time back.
const localTimeLayout = "2006-01-02 15:04:05 MST"

// FormatTime returns t in the local zone, in a form that ParseTime accepts.
func FormatTime(t time.Time) string { return t.Local().Format(localTimeLayout) }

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

// timePattern splits a time into its day, its time of day and its zone, all of which are optional. It ignores the label
// that follows the time of a requested run in "jobs show".
var timePattern = regexp.MustCompile(`(?i)^(\d{4}-\d\d?-\d\d?|today|yesterday)?[ T]*(\d\d?:\d\d(?::\d\d(?:\.\d+)?)?)? *([^ ]*?)(?: \(triggered\))?$`)

// offsetPattern matches an offset from UTC, as in RFC 3339, in the zone database ("+0545") or in a browser ("GMT+1").
var offsetPattern = regexp.MustCompile(`^(?:GMT|UTC)?([+-])([01]?\d)(?::?([0-5]\d))?$`)

// ParseTime parses the TIME of "jobs rerun". A time without a zone is in the job's zone. local is the zone
// in which the tables print times.
func ParseTime(input string, job jobs.Status, now time.Time, local *time.Location) (time.Time, error) {
	reject := func(want string) (time.Time, error) {
		var f lease.Faults
		f.Add("TIME", input, want)
		return time.Time{}, f.Err()
	}
	const wantTime = `a scheduled time, such as "2026-12-24 02:30", 02:30, yesterday or 2026-12-24T01:30:00Z`
	parts := timePattern.FindStringSubmatch(strings.Join(strings.Fields(input), " "))
	if parts == nil || parts[1]+parts[2] == "" {
		return reject(wantTime)
	}
	day, clock, zoneName := strings.ToLower(parts[1]), parts[2], strings.ReplaceAll(parts[3], "−", "-")
	jobZone, err := time.LoadLocation(job.Zone)
	if err != nil || job.Zone == "Local" { // the replicas' local zone need not be ours
		jobZone = nil
	}
	if clock == "" {
		clock = dailyTime(job, jobZone)
		if clock == "" || zoneName != "" {
			return reject(`a day and a time of day, such as "2026-12-24 02:30"`)
		}
	}
	if strings.Count(clock, ":") == 1 {
		clock += ":00"
	}
	zone := jobZone
	if zoneName != "" {
		zone = findZone(zoneName, day, now, local, jobZone)
	}
	if zone == nil {
		return reject(fmt.Sprintf("a time with a known zone, such as UTC, +01:00 or Europe/Berlin (the job's zone is %s)", text.EscapeLine(job.Zone)))
	}
	parse := func(day string) (time.Time, error) {
		return time.ParseInLocation("2006-1-2 15:04:05", day+" "+clock, zone)
	}
	today, yesterday := now.In(zone).Format(time.DateOnly), now.In(zone).AddDate(0, 0, -1).Format(time.DateOnly)
	switch at, _ := parse(today); {
	case day == "yesterday", day == "" && at.After(now):
		day = yesterday
	case day == "today", day == "":
		day = today
	}
	at, err := parse(day)
	if err != nil || at.IsZero() { // Rerun takes the zero time as its default
		return reject(wantTime)
	}
	if slices.ContainsFunc(job.Unfinished, func(g jobrecord.Range) bool { return g.From.Equal(at) || g.Through.Equal(at) }) {
		return at, nil
	}
	for _, r := range job.Recent { // the tables omit the fraction of a second that the time of a trigger has
		if r.ScheduledAt.Truncate(time.Second).Equal(at) && r.Outcome != jobrecord.Succeeded {
			return r.ScheduledAt, nil
		}
	}
	return at, nil
}

// dailyTime returns the time of day of a job that runs at most once a day. It returns "" unless the job's recent
// scheduled times agree on one.
func dailyTime(job jobs.Status, zone *time.Location) (clock string) {
	const shortestDay = 23 * time.Hour
	for i := 1; i < len(job.Upcoming); i++ {
		if job.Upcoming[i].Sub(job.Upcoming[i-1]) < shortestDay {
			return ""
		}
	}
	var times []time.Time
	for _, r := range job.Recent {
		if !r.Manual {
			times = append(times, r.ScheduledAt)
		}
	}
	if len(times) == 0 { // reruns have displaced them
		for _, g := range job.Unfinished {
			times = append(times, g.From, g.Through)
		}
	}
	if len(job.Upcoming) == 0 && !job.Next.IsZero() { // a result of jobs.List has no other sign of a job that runs more often
		times = append(times, job.Next.Add(-time.Duration(job.OffsetMillis)*time.Millisecond))
	}
	for _, t := range times {
		if t.IsZero() || zone == nil {
			continue
		}
		this := t.In(zone).Format(time.TimeOnly)
		if clock != "" && this != clock {
			return ""
		}
		clock = this
	}
	return clock
}

// findZone returns the zone that name stands for, or nil. An abbreviation such as CST is ambiguous, so it is accepted
// only if one of the known zones uses it around that day.
func findZone(name, day string, now time.Time, known ...*time.Location) *time.Location {
	upper := strings.ToUpper(name)
	if upper == "Z" || upper == "UTC" || upper == "GMT" {
		return time.UTC
	}
	if m := offsetPattern.FindStringSubmatch(upper); m != nil {
		offset, _ := time.ParseDuration(m[1] + m[2] + "h0" + m[3] + "m") // the pattern admits only valid durations
		return time.FixedZone(name, int(offset.Seconds()))
	}
	if strings.Contains(name, "/") {
		zone, _ := time.LoadLocation(name)
		return zone
	}
	around, err := time.Parse("2006-1-2", day)
	if err != nil {
		around = now
	}
	for _, zone := range known {
		for days := -2; zone != nil && days <= 2; days++ {
			if abbreviation, offset := around.AddDate(0, 0, days).In(zone).Zone(); strings.EqualFold(abbreviation, name) {
				return time.FixedZone(name, offset)
			}
		}
	}
	return nil
}
