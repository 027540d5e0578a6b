package jobview

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

func TestWriteJob_ShowsNoNextTimeInThePast(t *testing.T) {
	at := func(hour, minute int) time.Time { return time.Date(2026, 12, 24, hour, minute, 0, 0, time.UTC) }
	now := at(12, 30)
	hourly := func(next time.Time, change func(*jobs.Status)) jobs.Status {
		job := jobs.Status{Kind: "cron", Schedule: "0 * * * *", Zone: "UTC", Next: next, Upcoming: []time.Time{next, next.Add(time.Hour), next.Add(2 * time.Hour)}}
		change(&job)
		return job
	}
	const usual = "Next time: 13:00 (in 30m); Then: 14:00 (in 1h30m); Then: 15:00 (in 2h30m)"
	const paused = "Next time: 13:00 (in 30m), during the pause; Then: 14:00 (in 1h30m), during the pause; Then: 15:00 (in 2h30m), during the pause"
	for name, c := range map[string]struct {
		job  jobs.Status
		want string
	}{
		"on time": {hourly(at(13, 0), func(*jobs.Status) {}), usual},
		"late":    {hourly(at(8, 0), func(*jobs.Status) {}), "Due since: 08:00 (4h30m ago); " + usual},
		"paused":  {hourly(at(8, 0), func(j *jobs.Status) { j.PausedSince = at(7, 30) }), paused},
		"paused with a limit": {
			hourly(at(8, 0), func(j *jobs.Status) { j.PausedSince, j.PausedUntil = at(7, 30), at(13, 30) }),
			"Next time: 13:00 (in 30m), during the pause; Then: 14:00 (in 1h30m); Then: 15:00 (in 2h30m)",
		},
		"late with jitter": {
			hourly(at(8, 40), func(j *jobs.Status) { j.OffsetMillis = (40 * time.Minute).Milliseconds() }),
			"Due since: 08:40 (3h50m ago); Next time: 12:40 (in 10m); Then: 13:40 (in 1h10m); Then: 14:40 (in 2h10m)",
		},
		"late with an unknown zone": {
			hourly(at(11, 0), func(j *jobs.Status) { j.Zone = "Mars/Olympus" }),
			"Due since: 11:00 (1h30m ago); Next time: 13:00 (in 30m)",
		},
		"attempt ahead": {hourly(at(13, 0), func(j *jobs.Status) { j.RetryAt = at(12, 35) }), usual + "; Next attempt: 12:35 (in 5m)"},
		"attempt late":  {hourly(at(13, 0), func(j *jobs.Status) { j.RetryAt = at(12, 25) }), usual + "; Next attempt: due since 12:25 (5m ago)"},
		"attempt paused": {
			hourly(at(13, 0), func(j *jobs.Status) { j.RetryAt, j.PausedSince = at(12, 25), at(12, 20) }),
			paused + "; Next attempt: after the pause",
		},
		"attempt of a rerun": {
			hourly(at(13, 0), func(j *jobs.Status) { j.RetryAt, j.PausedSince, j.Requested = at(12, 35), at(12, 20), 1 }),
			paused + "; Next attempt: 12:35 (in 5m)",
		},
		"loop": {jobs.Status{Kind: "loop"}, ""},
	} {
		var out strings.Builder
		WriteJob(&out, c.job, now)
		shown := out.String()
		for _, moment := range append(futureTimes(c.job, now), c.job.Next, c.job.RetryAt) {
			shown = strings.ReplaceAll(shown, FormatTime(moment, c.job), moment.UTC().Format("15:04"))
		}
		lines := slices.DeleteFunc(strings.Split(strings.ReplaceAll(shown, "\t", " "), "\n"), func(line string) bool {
			label, _, _ := strings.Cut(line, ":")
			return !slices.Contains([]string{"Due since", "Next time", "Then", "Next attempt"}, label)
		})
		if got := strings.Join(lines, "; "); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

// Only Status.Next comes from the replicas. The viewer computes the other times, with its own idea of the zone.
func TestWriteJob_SaysWhatItsNextTimesAssume(t *testing.T) {
	const local, rules = "if the replicas have this machine's time zone", "if the replicas have this machine's rules for the zone"
	next := time.Date(2026, 12, 24, 1, 0, 0, 0, time.UTC) // 02:00 in Berlin
	for _, c := range []struct {
		zone       string
		late       time.Duration
		assumption string
		want       int
	}{
		{"Local", -time.Hour, local, 2},
		{"Local", time.Hour, local, 3},
		{"Asia/Almaty", -time.Hour, rules, 2},
		{"", time.Hour, rules, 3}, // a time.FixedZone without a name
		{"Europe/Berlin", time.Hour, "if the replicas", 0},
		{"UTC", time.Hour, "if the replicas", 0}, // the next time is one of a former schedule
	} {
		job := jobs.Status{
			Kind: "cron", Schedule: "0 2 * * *", Zone: c.zone,
			Next: next, Upcoming: []time.Time{next, next.AddDate(0, 0, 1), next.AddDate(0, 0, 2)},
		}
		var out strings.Builder
		WriteJob(&out, job, next.Add(c.late))
		if got := strings.Count(out.String(), c.assumption); got != c.want {
			t.Errorf("zone %q, %v late: got %d times %q, want %d:\n%s", c.zone, c.late, got, c.assumption, c.want, &out)
		}
	}
}

// The viewer has the replicas' zone. The schedule has moved from 07:00 to 23:00, and a paused job still owes 07:00.
func TestFutureTimes_InTheLocalZoneAfterAChangeOfSchedule(t *testing.T) {
	at := func(day, hour int) time.Time { return time.Date(2026, 12, day, hour, 0, 0, 0, time.Local) }
	job := jobs.Status{
		Kind: "cron", Schedule: "0 23 * * *", Zone: "Local", EveryTime: true, PausedSince: at(14, 6),
		Next: at(14, 7), Upcoming: []time.Time{at(14, 7), at(14, 23), at(15, 23)},
	}
	want := []time.Time{at(14, 23), at(15, 23), at(16, 23)}
	if got := futureTimes(job, at(14, 8)); !slices.EqualFunc(got, want, time.Time.Equal) {
		t.Errorf("got %v, want %v", got, want)
	}
}
