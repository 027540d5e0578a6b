package jobview

import (
	"errors"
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
		Zone: "Europe/Berlin", Upcoming: []time.Time{last.AddDate(0, 0, 1), last.AddDate(0, 0, 2)},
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
	for _, name := range []string{"UTC", "Europe/Berlin", "Europe/London", "America/Sao_Paulo", "Asia/Shanghai", "Asia/Kathmandu", "Australia/Lord_Howe", "Pacific/Guam"} {
		local := loadZone(t, name)
		for _, day := range []time.Time{time.Date(2026, 10, 24, 0, 0, 0, 0, time.UTC), time.Date(2026, 4, 4, 0, 0, 0, 0, time.UTC)} {
			for at := day; at.Sub(day) < 48*time.Hour; at = at.Add(30 * time.Minute) {
				text := at.In(local).Format(localTimeLayout)
				if got, err := ParseTime(text, jobs.Status{Zone: "America/Chicago"}, day.AddDate(0, 6, 0), local); err != nil || !got.Equal(at) {
					t.Fatalf("%q in %s: got %v, %v, want %v", text, name, got.UTC(), err, at)
				}
			}
		}
	}
}

// The history may no longer have a run for an unfinished time.
func TestParseTime_FindsUnfinishedTimes(t *testing.T) {
	night := time.Date(2026, 12, 24, 3, 0, 0, 0, time.UTC)
	job := jobs.Status{Zone: "UTC", Next: night.Add(24*time.Hour + time.Second), OffsetMillis: 1000, Unfinished: []jobrecord.Range{{From: night, Through: night}}}
	trigger := night.Add(250 * time.Millisecond)
	job.Recent = []jobs.Result{{Manual: true, ScheduledAt: trigger}}
	for text, want := range map[string]time.Time{"today": night, describeRange(jobrecord.Range{From: trigger}): trigger} {
		if got, err := ParseTime(text, job, night.Add(time.Hour), time.Local); err != nil || !got.Equal(want) {
			t.Errorf("%q: got %v, %v, want %v", text, got, err, want)
		}
	}
	job.Next = night.Add(time.Hour)
	if got, err := ParseTime("today", job, night, time.Local); err == nil {
		t.Errorf("got %v for an hourly job, want an error", got)
	}
}
