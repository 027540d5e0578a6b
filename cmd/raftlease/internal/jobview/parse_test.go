package jobview

import (
	"errors"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have no time zones

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

func loadZone(t *testing.T, name string) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

func TestParseTime(t *testing.T) {
	now, chicago := time.Date(2026, 12, 24, 23, 10, 0, 0, time.UTC), loadZone(t, "America/Chicago") // 00:10 on the 25th in Berlin
	last := time.Date(2026, 12, 24, 22, 45, 0, 0, time.UTC)
	nightly := jobs.Status{
		Kind: "cron", Zone: "Europe/Berlin", Upcoming: []time.Time{last.AddDate(0, 0, 1), last.AddDate(0, 0, 2)},
		Recent: []jobs.Result{{Manual: true, ScheduledAt: now.Add(-time.Millisecond)}, {ScheduledAt: last}},
	}
	for _, text := range []string{
		"2026-12-24 23:45", "2026-12-24T23:45", " 2026-12-24  23:45:00 ", "23:45", "yesterday", "Yesterday 23:45", "2026-12-24",
		"2026-12-24T22:45:00Z", "2026-12-24t22:45:00.000z", "2026-12-24T23:45:00+01:00", "2026-12-24 22:45 utc", "today 22:45 UTC",
		"2026-12-24 23:45:00 CET", "2026-12-24 16:45:00 CST", "2026-12-24 16:45:00 CST (triggered)", "2026-12-25 04:30:00 +0545",
		"2026-12-24 19:45:00 -03", "2026-12-24 17:45:00 GMT−5", "2026-12-25 04:15:00 GMT+5:30", "2026-12-25 07:45 Asia/Tokyo",
	} {
		if got, err := ParseTime(text, nightly, now, chicago); err != nil || !got.Equal(last) {
			t.Errorf("%q: got %v, %v, want %v", text, got.UTC(), err, last)
		}
	}
	if got, _ := ParseTime("00:09:59", nightly, now, chicago); !got.Equal(nightly.Recent[0].ScheduledAt) {
		t.Errorf("got %v, want the exact time of the trigger", got)
	}
	hourly, unknown := nightly, nightly
	hourly.Upcoming, unknown.Zone = []time.Time{last.Add(time.Hour), last.Add(2 * time.Hour)}, "Local"
	for text, job := range map[string]jobs.Status{
		"": nightly, "UTC": nightly, "last night": nightly, "24.12.2026": nightly, "2026-02-30 23:45": nightly, "25:00": nightly, "1798152300": nightly,
		"11:45 pm": nightly, "2026-12-24 23:45 PST": nightly, "2026-12-24 23:45 CEST": nightly, "23:45 Mars/Olympus": nightly, "23:45 +99": nightly,
		"0001-01-01 00:00 UTC": nightly, "2026-12-24 UTC": nightly, "yesterday": hourly, "23:45": unknown,
	} {
		if got, err := ParseTime(text, job, now, chicago); !errors.Is(err, lease.ErrInvalid) {
			t.Errorf("%q: got %v, %v, want an error", text, got, err)
		}
	}
}

// Each time that a table prints is read back as the same instant, also in the hour that a change of the clocks repeats.
func TestParseTime_ReadsTheTables(t *testing.T) {
	chicago := loadZone(t, "America/Chicago")
	for _, name := range []string{"UTC", "Europe/Berlin", "Europe/London", "America/Sao_Paulo", "America/Havana", "Asia/Shanghai", "Asia/Kathmandu", "Australia/Lord_Howe", "Pacific/Guam"} {
		zone := loadZone(t, name)
		for _, day := range []time.Time{time.Date(2026, 10, 24, 0, 0, 0, 0, time.UTC), time.Date(2026, 4, 4, 0, 0, 0, 0, time.UTC), time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)} {
			for at := day; at.Sub(day) < 48*time.Hour; at = at.Add(30 * time.Minute) {
				check := func(text, jobZone string, local *time.Location) {
					if got, err := ParseTime(text, jobs.Status{Kind: "cron", Zone: jobZone}, day.AddDate(0, 6, 0), local); err != nil || !got.Equal(at) {
						t.Fatalf("%q for a job in %s, typed in %v: got %v, %v, want %v", text, jobZone, local, got.UTC(), err, at)
					}
				}
				printed := formatTime(at, secondsLayout, zone, chicago)
				check(printed, name, chicago)
				if repetitionOf(at.In(zone)).IsZero() {
					check(printed[:len(secondsLayout)], name, chicago)
				}
				check(at.In(zone).Format(secondsLayout+" MST"), "America/Chicago", zone) // as earlier releases print it
			}
		}
	}
}

// The history may no longer have a run for an unfinished time.
func TestParseTime_FindsUnfinishedTimes(t *testing.T) {
	night := time.Date(2026, 12, 24, 3, 0, 0, 0, time.UTC)
	job := jobs.Status{Kind: "cron", Zone: "UTC", Next: night.Add(24*time.Hour + time.Second), OffsetMillis: 1000, Unfinished: []jobrecord.Range{{From: night, Through: night}}}
	trigger := night.Add(250 * time.Millisecond)
	job.Recent = []jobs.Result{{Manual: true, ScheduledAt: trigger}}
	for text, want := range map[string]time.Time{"today": night, describeRange(jobrecord.Range{From: trigger}, job): trigger} {
		if got, err := ParseTime(text, job, night.Add(time.Hour), time.Local); err != nil || !got.Equal(want) {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	job.Next = night.Add(time.Hour)
	if got, err := ParseTime("today", job, night, time.Local); err == nil {
		t.Errorf("got %v for an hourly job, want an error", got)
	}
}

func TestParseTime_NamesTheCauseOfAnAmbiguity(t *testing.T) {
	chicago := loadZone(t, "America/Chicago")
	for _, c := range []struct{ today, zone, schedule, input, want string }{
		{"2026-12-25", "UTC", "0 * * * *", "yesterday 03:00-04:00", "a range or an offset"},
		{"2026-12-25", "UTC", "0 * * * *", "23:00-1", "a range or an offset"},
		{"2026-12-25", "UTC", "0 * * * *", "03:00 -04:00", "a range or an offset"},
		{"2026-12-25", "UTC", "0 * * * *", "03:00 - 04:00", "like a range"},
		{"2026-12-25", "UTC", "0 * * * *", "03:00–04:00", "like a range"},
		{"2026-12-25", "UTC", "0 * * * *", "2026-12-01..2026-12-07", "like a range"},
		{"2026-12-25", "UTC", "0 * * * *", "yesterday to today", "like a range"},
		{"2026-12-25", "UTC", "0 * * * *", "2026-12-24 20:00-22:00", "like a range"},
		{"2026-12-25", "UTC", "0 * * * *", "yesterday", "single time each day"},
		{"2026-12-25", "Asia/Shanghai", "0 * * * *", "03:00 CST", "different meanings"},
		{"2026-10-25", "Europe/Berlin", "@every 30m", "02:30", "repeats that time"},
		{"2026-03-29", "Europe/Berlin", "30 * * * *", "today 02:30", "skips that one"},

		{"2026-12-25", "UTC", "0 * * * *", "2026-12-24 03:00-04:00", "2026-12-24T07:00:00Z"},
		{"2026-12-25", "UTC", "0 * * * *", "03:00 -04", "2026-12-25T07:00:00Z"},
		{"2026-12-25", "UTC", "0 * * * *", "03:00+01:00", "2026-12-25T02:00:00Z"},
		{"2026-12-25", "Asia/Shanghai", "0 * * * *", "2026-12-24 03:00 CST", "2026-12-24T09:00:00Z"},
		{"2026-10-25", "Europe/Berlin", "30 2 * * *", "02:30", "2026-10-25T01:30:00Z"},
	} {
		now, _ := time.Parse(time.DateTime, c.today+" 12:00:00")
		at, err := ParseTime(c.input, jobs.Status{Kind: "cron", Zone: c.zone, Schedule: c.schedule}, now, chicago)
		got := at.UTC().Format(time.RFC3339)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q in %s on %s: got %s, want %s", c.input, c.zone, c.today, got, c.want)
		}
	}
}

func TestParseBounds(t *testing.T) {
	now := time.Date(2026, 12, 24, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct{ zone, from, through, want string }{
		{"Europe/Berlin", "yesterday", "yesterday", "12-22 23:00:00 to 12-23 22:59:59.999"},
		{"Europe/Berlin", "2026-10-25", "2026-10-25", "10-24 22:00:00 to 10-25 22:59:59.999"},
		{"America/Santiago", "2026-09-06", "2026-09-06", "09-06 04:00:00 to 09-07 02:59:59.999"}, // the day has no midnight
		{"Europe/Berlin", "today", "today", "12-23 23:00:00 to 12-24 12:00:00"},
		{"Europe/Berlin", "23:00", "Now", "12-23 22:00:00 to 12-24 12:00:00"},
		{"Europe/Berlin", "", "2026-12-01 03:10 UTC", "01-01 00:00:00 to 12-01 03:10:00"},
		{"Europe/Berlin", "12:00", "14:00", "they mean 2026-12-23 14:00:00 CET and 2026-12-24 12:00:00 CET"},
		{"Europe/Berlin", "2026-10-25 02:30", "", "repeats that time"},
		{"Europe/Berlin", "2026-02-30", "", "such as"},
		{"UTC", "2026-12-19 02:00", "04:00", "ambiguous"},
		{"UTC", "yesterday 02:00", "04:00 UTC", "ambiguous"},
		{"UTC", "2026-12-23", "04:00", "ambiguous"},
		{"UTC", "02:00", "2026-12-26 04:00", "ambiguous"},
		{"UTC", "yesterday 22:00", "04:00", "12-23 22:00:00 to 12-24 04:00:00"},
		{"UTC", "2026-12-24 02:00", "04:00", "12-24 02:00:00 to 12-24 04:00:00"},
		{"UTC", "02:00", "", "12-24 02:00:00 to 01-01 00:00:00"},
		{"Local", "yesterday", "", "a known zone"},
	} {
		const layout = "01-02 15:04:05.999"
		from, through, err := ParseBounds(c.from, c.through, jobs.Status{Kind: "cron", Zone: c.zone}, now, time.UTC)
		got := from.UTC().Format(layout) + " to " + through.UTC().Format(layout)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("from %q through %q in %s: got %s, want %s", c.from, c.through, c.zone, got, c.want)
		}
	}
}
