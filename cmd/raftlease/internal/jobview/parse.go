package jobview

import (
	"cmp"
	"errors"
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

// timePattern splits a time into its day, its time of day and its zone, all of which are optional. It ignores the label
// that follows the time of a requested run in "jobs show".
var timePattern = regexp.MustCompile(`(?i)^(\d{4}-\d\d?-\d\d?|today|yesterday)?[ T]*(\d\d?:\d\d(?::\d\d(?:\.\d+)?)?)? *([^ ]*?)(?: \((?:triggered|rerun)\))?$`)

// offsetPattern matches an offset from UTC, as in RFC 3339, in the zone database ("+0545") or in a browser ("GMT+1").
var offsetPattern = regexp.MustCompile(`^(?:GMT|UTC)?([+-])([01]?\d)(?::?([0-5]\d))?$`)

// hoursPattern matches a range of hours, such as 03:00-04:00 or 3:00-4, which looks like a time with an offset.
var hoursPattern = regexp.MustCompile(`:\d\d(?:[-−]\d\d?| [-−]\d\d?:\d\d|[-−]\d\d?:\d\d)$`)

// rangePattern matches the other ways in which people write two times.
var rangePattern = regexp.MustCompile(`(?i)\w(?: ?(?:\.\.+|–|—) ?| (?:-|to|through|until) )\w|\d\d-\d\d?:\d\d`)

// The text of each error in this file says what is allowed instead.
var (
	errNoTime  = errors.New(`a scheduled time, such as "2026-12-24 02:30", 02:30, yesterday or 2026-12-24T01:30:00Z`)
	errRange   = errors.New("one time, but this looks like a range; give its ends with --from and --through")
	errOffset  = errors.New("one time, but this can be a range or an offset from UTC; give a range with --from and --through, or an offset after a full date")
	errNoClock = errors.New(`a day and a time of day, such as "2026-12-24 02:30"`)
)

// typedTime is a time as an operator has typed it.
type typedTime struct {
	day      string // a date; empty, "today" or "yesterday" if the date depends on the present
	clock    string // with seconds; empty for a day alone
	zone     *time.Location
	fullDate bool
}

// ParseTime parses the TIME of "jobs rerun". A time without a zone is in the job's zone. local is the zone of this machine,
// whose abbreviations are accepted too. An ambiguous time is rejected unless it has a full date, which scripts may rely on.
func ParseTime(input string, job jobs.Status, now time.Time, local *time.Location) (time.Time, error) {
	at, err := parseTime(input, job, now, local)
	if err != nil {
		return time.Time{}, invalid("TIME", input, err)
	}
	if slices.ContainsFunc(job.Unfinished, func(g jobrecord.Range) bool { return g.From.Equal(at) || g.Through.Equal(at) }) {
		return at, nil
	}
	for _, r := range job.Recent { // the table of runs omits the fraction of a second that the time of a trigger has
		if r.ScheduledAt.Truncate(time.Second).Equal(at) && r.Outcome != jobs.OutcomeSucceeded {
			return r.ScheduledAt, nil
		}
	}
	return at, nil
}

func parseTime(input string, job jobs.Status, now time.Time, local *time.Location) (time.Time, error) {
	typed, err := splitTime(input, job, now, local)
	if err != nil {
		return time.Time{}, err
	}
	dayAlone := typed.clock == ""
	if dayAlone {
		if at, ok := onlyTimeOfDay(typed, job, now); ok {
			return at, nil
		}
		typed.clock = dailyTime(job, typed.zone)
	}
	if typed.clock == "" {
		return time.Time{}, fmt.Errorf("%w, because the job does not run at the same single time each day", errNoClock)
	}
	at, err := typed.resolve(now)
	if err != nil {
		return time.Time{}, err
	}
	// If the clocks repeat the hour and the job has only one of the two times, that one is meant.
	switch other := repetitionOf(at); {
	case !other.IsZero() && HasTime(job, at) != HasTime(job, other):
		if HasTime(job, other) {
			return other, nil
		}
		return at, nil
	case typed.fullDate || dayAlone:
		return at, nil
	}
	return at, typed.checkClockChange(at)
}

// ParseBounds parses the values of --from and --through like ParseTime, and returns the zero time for an empty one. A bound
// need not be a scheduled time, and may be "now". A day alone includes all of that day that has passed.
func ParseBounds(from, through string, job jobs.Status, now time.Time, local *time.Location) (first, last time.Time, err error) {
	first, err = parseBound(from, false, job, now, local)
	if err != nil {
		return first, last, invalid("from", from, err)
	}
	last, err = parseBound(through, true, job, now, local)
	if err == nil && !last.IsZero() && last.Before(first) {
		err = fmt.Errorf("a time that is not before --from, but they mean %s and %s", FormatTime(last, job), FormatTime(first, job))
	}
	if err != nil {
		return first, last, invalid("through", through, err)
	}
	// Beside a bound on another day, a time of day can mean its latest occurrence or the one nearest to that bound.
	// After "yesterday" without a time, it reads as today's.
	spansADay := !first.IsZero() && !strings.EqualFold(from, "yesterday") && !last.In(first.Location()).AddDate(0, 0, -1).Before(first)
	for _, bound := range [][2]string{{"from", from}, {"through", through}} {
		if typed, err := splitTime(bound[1], job, now, local); err == nil && typed.day == "" && spansADay {
			return first, last, invalid(bound[0], bound[1], fmt.Errorf("%w, because a time of day alone is ambiguous in this range", errNoClock))
		}
	}
	return first, last, nil
}

func parseBound(input string, isEnd bool, job jobs.Status, now time.Time, local *time.Location) (time.Time, error) {
	now = now.Truncate(time.Millisecond) // as in records, for which a later time is in the future
	switch strings.ToLower(input) {
	case "":
		return time.Time{}, nil
	case "now":
		return now, nil
	}
	typed, err := splitTime(input, job, now, local)
	if err != nil {
		return time.Time{}, err
	}
	if typed.clock != "" {
		at, err := typed.resolve(now)
		return at, cmp.Or(err, typed.checkClockChange(at))
	}
	start, end, err := typed.wholeDay(now)
	switch {
	case !isEnd:
		return start, err
	case !start.After(now) && end.After(now):
		return now, err
	}
	return end, err
}

// wholeDay returns the first and the last millisecond of the typed day.
func (t typedTime) wholeDay(now time.Time) (start, end time.Time, err error) {
	t.clock = "12:00:00"
	noon, err := t.resolve(now)
	return startOfDay(noon), startOfDay(noon.AddDate(0, 0, 1)).Add(-time.Millisecond), err
}

// onlyTimeOfDay returns the time that the schedule has on the typed day, if it has exactly one, and the status shows no time
// of a former schedule on that day or later.
func onlyTimeOfDay(typed typedTime, job jobs.Status, now time.Time) (time.Time, bool) {
	start, end, err := typed.wholeDay(now)
	times := ScheduledBetween(job, start, end)
	isFormer := func(r jobs.Result) bool {
		return !r.Manual && !cmp.Or(r.Through, r.ScheduledAt).Before(start) && len(ScheduledBetween(job, r.ScheduledAt, r.ScheduledAt)) == 0
	}
	hasChanged := slices.ContainsFunc(job.Recent, isFormer) || len(OfFormerSchedules(Between(job.Unfinished, start, time.Time{}), job)) > 0
	if err != nil || hasChanged || jobrecord.CountTimes(times) != 1 {
		return time.Time{}, false
	}
	return times[0].From, true
}

// startOfDay returns the first instant of the day of t. In some zones, a change of the clocks skips or repeats midnight.
func startOfDay(t time.Time) time.Time {
	for t.Add(-15*time.Minute).Day() == t.Day() {
		t = t.Add(-15 * time.Minute)
	}
	return t
}

func invalid(field, input string, want error) error {
	var f lease.Faults
	f.Add(field, input, want.Error())
	return f.Err()
}

// splitTime splits input into its parts, and finds its zone.
func splitTime(input string, job jobs.Status, now time.Time, local *time.Location) (typedTime, error) {
	input = strings.Join(strings.Fields(input), " ")
	parts := timePattern.FindStringSubmatch(input)
	unreadable := errNoTime
	if rangePattern.MatchString(input) {
		unreadable = errRange
	}
	if parts == nil || parts[1]+parts[2] == "" {
		return typedTime{}, unreadable
	}
	jobZone, zoneName := zoneOf(job), strings.ReplaceAll(parts[3], "−", "-")
	typed := typedTime{day: strings.ToLower(parts[1]), clock: parts[2], zone: jobZone, fullDate: strings.Contains(parts[1], "-")}
	if strings.Count(typed.clock, ":") == 1 {
		typed.clock += ":00"
	}
	if zoneName != "" {
		typed.zone = findZone(zoneName, typed.day, now, local, jobZone)
	}
	switch {
	case !typed.fullDate && hoursPattern.MatchString(input):
		return typed, errOffset
	case typed.zone == nil && unreadable == errRange:
		return typed, errRange
	case typed.clock == "" && zoneName != "":
		return typed, errNoClock
	case typed.zone == nil:
		return typed, fmt.Errorf(`a time with a known zone, such as "02:30 UTC", +01:00 or Europe/Berlin (the job's zone is %s)`, text.EscapeLine(job.Zone))
	}
	if inJob := findZone(zoneName, typed.day, now, jobZone); !typed.fullDate && inJob != nil && offsetAt(now, inJob) != offsetAt(now, typed.zone) {
		return typed, fmt.Errorf("a zone such as %s, because %s has different meanings there and on this machine", text.EscapeLine(job.Zone), zoneName)
	}
	return typed, nil
}

// resolve returns the time. A time of day alone means its latest occurrence.
func (t typedTime) resolve(now time.Time) (time.Time, error) {
	parse := func(day string) (time.Time, error) {
		return time.ParseInLocation("2006-1-2 15:04:05", day+" "+t.clock, t.zone)
	}
	year, month, date := now.In(t.zone).Date()
	noon := time.Date(year, month, date, 12, 0, 0, 0, time.UTC)
	day, today := t.day, noon.Format(time.DateOnly)
	switch at, _ := parse(today); { // the parse of the chosen day reports an invalid time
	case day == "yesterday", day == "" && at.After(now):
		day = noon.AddDate(0, 0, -1).Format(time.DateOnly)
	case day == "today", day == "":
		day = today
	}
	at, err := parse(day)
	if err != nil || at.IsZero() { // package jobs takes the zero time as a default
		return time.Time{}, errNoTime
	}
	return at, nil
}

// checkClockChange returns an error if a change of the clocks has repeated or skipped the typed time, which resolves to at.
func (t typedTime) checkClockChange(at time.Time) error {
	if other := repetitionOf(at); !other.IsZero() {
		const layout = "2006-01-02 15:04:05 -0700"
		return fmt.Errorf("%q or %q, because a change of the clocks repeats that time", at.Format(layout), other.Format(layout))
	}
	if clock, _ := time.Parse(time.TimeOnly, t.clock); clock.Format(time.TimeOnly) != at.Format(time.TimeOnly) { // at was parsed from it
		return errors.New("a time that exists, but a change of the clocks skips that one")
	}
	return nil
}

// repetitionOf returns the other instant at which the clocks of its zone show t, or the zero time if there is none.
func repetitionOf(t time.Time) time.Time {
	for _, days := range []int{-1, 1} {
		other := t.Add(offsetAt(t, t.Location()) - offsetAt(t.AddDate(0, 0, days), t.Location()))
		if !other.Equal(t) && other.Format(time.DateTime) == t.Format(time.DateTime) {
			return other
		}
	}
	return time.Time{}
}

func offsetAt(t time.Time, zone *time.Location) time.Duration {
	_, seconds := t.In(zone).Zone()
	return time.Duration(seconds) * time.Second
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
	// A new job has no other time, and a result of jobs.List has no other sign of a job that runs more often.
	if (len(times) == 0 || len(job.Upcoming) == 0) && !job.Next.IsZero() {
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
		zone, _ := time.LoadLocation(name) // nil if it is unknown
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
