package cronexpr

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
)

func TestParse_Times(t *testing.T) {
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
		{"0 0 * * MON/2", friday, "01-05 00:00:00, 01-07 00:00:00"},
		{"0 0 * * MON/2", "2026-01-07T00:00:00Z", "01-09 00:00:00, 01-12 00:00:00"},
		{"@every 2w", friday, "01-05 00:00:00, 01-19 00:00:00"},
		{"0 0 * * SAT-SUN", friday, "01-03 00:00:00, 01-04 00:00:00"},
		{"0 0 * * MON-7", friday, "01-03 00:00:00, 01-04 00:00:00"},
		{"0 0 * * SUN-MON", "2026-01-05T00:00:00Z", "01-11 00:00:00, 01-12 00:00:00"},
		{"0 0 * * FRI-MON", "2026-01-04T00:00:00Z", "01-05 00:00:00, 01-09 00:00:00"},
		{"0 0 1 DEC-FEB *", friday, "02-01 00:00:00, 12-01 00:00:00"},
		{"@every 86 400.0s", friday, "01-03 00:00:00, 01-04 00:00:00"},
		{"@every 86 400 s", friday, "01-03 00:00:00, 01-04 00:00:00"},
		{"@every 1d", friday, "01-03 00:00:00, 01-04 00:00:00"},
		{"@every 2 days", friday, "01-03 00:00:00, 01-05 00:00:00"},
		{"@every 1w", friday, "01-05 00:00:00, 01-12 00:00:00"},
		{"0 0 L * *", friday, "01-31 00:00:00, 02-28 00:00:00"},
		{"0 0 L 2 *", "2027-03-01T00:00:00Z", "02-29 00:00:00, 02-28 00:00:00"},
		{"0 0 15,L * *", friday, "01-15 00:00:00, 01-31 00:00:00"},
		{"0 0 L-2 * *", friday, "01-29 00:00:00, 02-26 00:00:00"},
		{"0 0 LW * *", friday, "01-30 00:00:00, 02-27 00:00:00"},
		{"0 0 15W * *", friday, "01-15 00:00:00, 02-16 00:00:00"},
		{"0 0 * * MON#1", friday, "01-05 00:00:00, 02-02 00:00:00"},
		{"0 0 * * 1#1", friday, "01-05 00:00:00, 02-02 00:00:00"},
		{"0 0 0 ? * FRI#L", friday, "01-30 00:00:00, 02-27 00:00:00"},
		{"0 0 * 2 MON#5", "2072-03-01T00:00:00Z", "02-29 00:00:00, 02-29 00:00:00"},
		{"0 4 1-7 * */7", "2026-01-07T00:00:00Z", "01-07 04:00:00, 01-11 04:00:00"},
		{"TZ=Europe/Berlin 30 2 * * SUN#L", spring, "03-29 01:30:00, 04-26 00:30:00"},
		{"TZ=Europe/Berlin 30 2 * * SUN#L", autumn, "10-25 01:30:00, 11-29 01:30:00"},
		{"TZ=Australia/Lord_Howe 0,30 1,3 * * *", "2026-10-03T15:29:00Z", "10-03 16:00:00, 10-03 16:30:00"},
		{"CRON_TZ=Europe/Berlin 30 2 * * *", spring, "03-29 01:30:00, 03-30 00:30:00"},
		{"TZ=Europe/Berlin 30 2 * * *", autumn, "10-25 01:30:00, 10-26 01:30:00"},
	} {
		s, err := parse(c.expression, nil, time.LoadLocation)
		if err != nil {
			t.Errorf("%q: %v", c.expression, err)
			continue
		}
		after, _ := time.Parse(time.RFC3339, c.after)
		first := s.Next(after)
		const layout = "01-02 15:04:05"
		if got := first.UTC().Format(layout) + ", " + s.Next(first).UTC().Format(layout); got != c.want {
			t.Errorf("%q: %s, want %s", c.expression, got, c.want)
		}
	}
}

func TestParse_Errors(t *testing.T) {
	for expression, want := range map[string]string{
		"":                          "minute hour day month weekday",
		"* * * *":                   "minute hour day month weekday",
		"61 * * * *":                "above maximum",
		"* * * * 1-7/0":             "minute hour day month weekday",
		"0 0 30 2 *":                "a date that exists",
		", * * * * *":               "a date that exists",
		"0 0 * * MON#6":             "1-5",
		"0 0 * * 5L":                "FRI#L",
		"H * * * *":                 "minute hour day month weekday",
		"0 0 12 * * ? *":            "found 7",
		"@triggered":                "descriptor",
		"@every_aligned 1h":         "descriptor",
		"@every 1 month":            "at least 1s",
		"@every":                    "at least 1s",
		"@every 10ms":               "at least 1s",
		"@reboot":                   "descriptor",
		"TZ=UTC":                    "minute hour day month weekday",
		"TZ=Mars/Base 0 0 * * *":    "a time zone such as",
		"TZ=Asia/Tokyo 0 0 * * *":   "because Zone is UTC",
		"TZ=UTC CRON_TZ=UTC @daily": "minute hour day month weekday",
	} {
		if _, err := Parse(expression, time.UTC); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", expression, err, want)
		}
	}
}

func TestParse_NamesMissingZoneDatabase(t *testing.T) {
	noDatabase := func(name string) (*time.Location, error) { return nil, errors.New("unknown time zone " + name) }
	if _, err := parse("CRON_TZ=Europe/Berlin @daily", nil, noDatabase); err == nil || !strings.Contains(err.Error(), "time/tzdata") {
		t.Errorf("without a database: %v", err)
	}
	if _, err := parse("CRON_TZ=Europe/Bern @daily", nil, time.LoadLocation); err == nil || strings.Contains(err.Error(), "tzdata") {
		t.Errorf("with a misspelled zone: %v", err)
	}

	_ = time.Local.String() // package time reads TZ once, and other tests must not see the value below
	t.Setenv("TZ", "Europe/Berlin")
	if s, err := parse("@daily", time.Local, noDatabase); err != nil || !strings.Contains(s.ambiguity, "time/tzdata") {
		t.Errorf("local time without a database: ambiguity %q, error %v", s.ambiguity, err)
	}
	if s, err := parse("@daily", time.Local, time.LoadLocation); err != nil || s.ambiguity != "" {
		t.Errorf("local time with a database: ambiguity %q, error %v", s.ambiguity, err)
	}
}

// A record may still owe runs of an expression that an earlier release accepted.
func TestOfRange_KeepsAStoredInterval(t *testing.T) {
	start := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	if next := OfRange(jobrecord.Range{Schedule: "@every 1 5m"}); next == nil || next(start).Sub(start) != 15*time.Minute {
		t.Error("the stored range has lost its times of every 15 minutes")
	}
}

func TestParse_RejectsALongExpressionCheaply(t *testing.T) {
	expression := strings.Repeat("1, ", 1<<15)
	var err error
	if n := testing.AllocsPerRun(1, func() { _, err = Parse(expression, nil) }); err == nil || n > 100 {
		t.Errorf("%v allocations, and the error %v", n, err)
	}
}
