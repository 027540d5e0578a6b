package main

import (
	"errors"
	"fmt"
	"time"
)

// slot is the value of --once: a time of a schedule, or the length of its periods.
type slot struct {
	text   string
	time   time.Time
	period time.Duration
}

// slotForms are the forms of a time, the zone of which is UTC if it has none.
var slotForms = []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02T15", "2006-01-02"}

// String implements pflag.Value.
func (s *slot) String() string { return s.text }

// Type implements pflag.Value.
func (s *slot) Type() string { return "slot" }

// Set implements pflag.Value.
func (s *slot) Set(text string) error {
	if d, err := time.ParseDuration(text); err == nil {
		if d < time.Second {
			return errors.New("want a period of 1s or more")
		}
		*s = slot{text: text, period: d}
		return nil
	}
	for _, form := range slotForms {
		if t, err := time.Parse(form, text); err == nil {
			*s = slot{text: text, time: t}
			return nil
		}
	}
	return fmt.Errorf("want a scheduled time, such as %s or %s, or a period, such as 24h", "2026-12-24", "2026-12-24T18:00Z")
}

func (s *slot) given() bool { return s.text != "" }

// at is the slot that now is in. The periods are those of the clock on the wall, as cron's
// are, or a job at midnight would miss a day when the clocks are changed. Periods of an hour
// or less are not: the hour that comes twice has its own.
func (s *slot) at(now time.Time) time.Time {
	if s.period == 0 {
		return s.time
	}
	if _, offset := now.Zone(); s.period > time.Hour {
		now = now.Add(time.Duration(offset) * time.Second)
	}
	return now.UTC().Truncate(s.period)
}

// after returns the slot that a start should run when it has waited for the lease: that of the latest
// start that a scheduler with this period has made meanwhile. The current slot would be wrong, because
// a start at 23:59 that waits for two minutes would use up the next day's.
func (s *slot) after(own time.Time, waited time.Duration) time.Time {
	if s.period == 0 {
		return own
	}
	return own.Add(max(waited, 0).Truncate(s.period))
}
