package cronexpr

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// A job at 09:00 runs at 09:00 on the clocks of those who use the abbreviation, or is refused with a right form.
func TestParse_AbbreviationKeepsTheLocalHour(t *testing.T) {
	for short, place := range map[string]string{
		"EST": "America/New_York", "EDT": "America/New_York", "MST": "America/Denver", "PST": "America/Los_Angeles",
		"CET": "Europe/Paris", "CEST": "Europe/Paris", "EET": "Europe/Athens",
	} {
		local, err := time.LoadLocation(place)
		if err != nil {
			t.Fatal(err)
		}
		for _, expression := range []string{"CRON_TZ=" + short + " 0 9 * * *", "0 9 * * * " + short} {
			s, err := Parse(expression, nil)
			if err != nil {
				if !strings.Contains(err.Error(), "such as America/") && !strings.Contains(err.Error(), "such as Europe/") {
					t.Errorf("%q: the error names no zone: %v", expression, err)
				}
				continue
			}
			for at := s.Next(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)); at.Year() == 2027; at = s.Next(at) {
				if at.In(local).Hour() != 9 {
					t.Fatalf("%q runs at %v", expression, at.In(local))
				}
			}
		}
	}
}

// The option is refused like the prefix, but the unfinished times of a stored record keep their meaning.
func TestParse_RefusesESTOnlyForNewSchedules(t *testing.T) {
	zone, err := time.LoadLocation("EST")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Parse("0 9 * * *", zone); !strings.Contains(fmt.Sprint(err), "no daylight saving time") {
		t.Errorf("got %v, want EST refused", err)
	}
	if OfStored("0 9 * * *", zone) == nil {
		t.Error("a stored schedule in EST cannot be evaluated")
	}
}

// Replicas compare the expression and the zone, so another spelling must not look like another schedule.
func TestParse_SpellingsOfAZone(t *testing.T) {
	for expression, same := range map[string]string{
		"0 23 * * MON-FRI America/New_York":          "CRON_TZ=America/New_York 0 23 * * MON-FRI",
		"0 5 2 */2 * America/Argentina/Buenos_Aires": "CRON_TZ=America/Argentina/Buenos_Aires 0 5 2 */2 *",
		"30 0 9 * * *  Europe/Berlin ":               "CRON_TZ=Europe/Berlin 30 0 9 * * *",
		"@daily Asia/Tokyo":                          "CRON_TZ=Asia/Tokyo @daily",
		"0 9 * * * UTC":                              "0 9 * * *",
		"TZ=UTC0 0 9 * * *":                          "0 9 * * *",
	} {
		got, errGot := Parse(expression, nil)
		want, errWant := Parse(same, nil)
		if err := errors.Join(errGot, errWant); err != nil || got.Expression != want.Expression || got.Zone != want.Zone {
			t.Errorf("%q: got %q in %q (%v), want %q in %q", expression, got.Expression, got.Zone, err, want.Expression, want.Zone)
		}
	}
}

func TestParse_RefusesAnUnclearZone(t *testing.T) {
	for expression, want := range map[string]string{
		"CRON_TZ= 0 9 * * *":                     "a time zone after TZ=",
		"CRON_TZ=Asia/Tokyo 0 9 * * * Asia/Baku": "one time zone",
		"0 9 * * * Europe/Berln":                 "such as Europe/Berlin",
		"TZ=UTC+9 0 9 * * *":                     "such as Europe/Berlin",
		"0 9 * * * Asia/Tokyo":                   "because Zone is UTC",
	} {
		if _, err := Parse(expression, time.UTC); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", expression, err, want)
		}
	}
}

// Package time uses UTC if it cannot load TZ, as in an image without a zone database. That is right only for a name of UTC.
func TestParse_LocalZoneThatMeansUTC(t *testing.T) {
	missing := func(string) (*time.Location, error) { return nil, errors.New("unknown time zone") }
	for name, want := range map[string]bool{
		"UTC0": true, "Etc/UTC": true, "GMT0": true, "UTC+0": true, ":UTC": true, "utc": true, "UTC-00:00": true,
		"JST-9": false, "UTC+9": false, "GMT0BST": false, "UTC+0:30": false, "Europe/Berlin": false,
	} {
		t.Setenv("TZ", name)
		if s, err := parse("0 9 * * *", time.Local, missing); (err == nil && s.ambiguity == "") != want {
			t.Errorf("TZ=%s: got %q (%v), want it accepted: %t", name, s.ambiguity, err, want)
		}
	}
}
