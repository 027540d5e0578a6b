package jobs

import (
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

func TestParseSchedule_Times(t *testing.T) {
	const friday, spring, autumn = "2026-01-02T00:00:01Z", "2026-03-28T12:00:00Z", "2026-10-24T12:00:00Z"
	for _, c := range []struct{ expression, after, want string }{
		{"30 2 * * *", friday, "01-02 02:30:00, 01-03 02:30:00"},
		{" 30\t2  * * *\n", friday, "01-02 02:30:00, 01-03 02:30:00"},
		{"*/20 * * * * *", friday, "01-02 00:00:20, 01-02 00:00:40"},
		{"@DAILY", friday, "01-03 00:00:00, 01-04 00:00:00"},
		{"@every 2s", friday, "01-02 00:00:02, 01-02 00:00:04"},
		{"@every 1h 30m", friday, "01-02 01:30:00, 01-02 03:00:00"},
		{"0 0 * * Mon-FRI", friday, "01-05 00:00:00, 01-06 00:00:00"},
		{"0 0 * * 7", friday, "01-04 00:00:00, 01-11 00:00:00"},
		{"0 0 * * 6-7", friday, "01-03 00:00:00, 01-04 00:00:00"},
		{"0 0 * * 1-7/2", friday, "01-04 00:00:00, 01-05 00:00:00"},
		{"0 0 * * 2-7/2", friday, "01-03 00:00:00, 01-06 00:00:00"},
		{"CRON_TZ=Europe/Berlin 30 2 * * *", spring, "03-29 01:30:00, 03-30 00:30:00"},
		{"TZ=Europe/Berlin 30 2 * * *", autumn, "10-25 01:30:00, 10-26 01:30:00"},
	} {
		var faults lease.Faults
		s := parseSchedule(c.expression, nil, &faults)
		if err := faults.Err(); err != nil {
			t.Errorf("%q: %v", c.expression, err)
			continue
		}
		after, _ := time.Parse(time.RFC3339, c.after)
		first := s.next(after)
		const layout = "01-02 15:04:05"
		if got := first.UTC().Format(layout) + ", " + s.next(first).UTC().Format(layout); got != c.want {
			t.Errorf("%q: %s, want %s", c.expression, got, c.want)
		}
	}
}

func TestParseSchedule_Errors(t *testing.T) {
	for expression, want := range map[string]string{
		"":                          "minute hour day month weekday",
		"* * * *":                   "minute hour day month weekday",
		"61 * * * *":                "above maximum",
		"* * * * 1-7/0":             "minute hour day month weekday",
		"0 0 30 2 *":                "a date that exists",
		"@every":                    "at least 1s",
		"@every 10ms":               "at least 1s",
		"@reboot":                   "descriptor",
		"TZ=UTC":                    "minute hour day month weekday",
		"TZ=Mars/Base 0 0 * * *":    "a time zone such as",
		"TZ=Asia/Tokyo 0 0 * * *":   "because Zone is UTC",
		"TZ=UTC CRON_TZ=UTC @daily": "minute hour day month weekday",
	} {
		var faults lease.Faults
		parseSchedule(expression, time.UTC, &faults)
		if err := faults.Err(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", expression, err, want)
		}
	}
}
