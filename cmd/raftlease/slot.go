package main

import (
	"errors"
	"fmt"
	"time"
)

// slotFlag is the value of --once: either a scheduled time or a period.
type slotFlag struct {
	text   string
	time   time.Time
	period time.Duration
}

// slotLayouts are the accepted layouts of a scheduled time. A time without a zone is in UTC.
var slotLayouts = []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02T15", "2006-01-02"}

// String implements pflag.Value.
func (s *slotFlag) String() string { return s.text }

// Type implements pflag.Value.
func (s *slotFlag) Type() string { return "slot" }

// Set implements pflag.Value.
func (s *slotFlag) Set(text string) error {
	if d, err := time.ParseDuration(text); err == nil {
		if d < time.Second {
			return errors.New("want a period of 1s or more")
		}
		*s = slotFlag{text: text, period: d}
		return nil
	}
	for _, form := range slotLayouts {
		if t, err := time.Parse(form, text); err == nil {
			*s = slotFlag{text: text, time: t}
			return nil
		}
	}
	return fmt.Errorf("want a scheduled time, such as %s or %s, or a period, such as 24h", "2026-12-24", "2026-12-24T18:00Z")
}

func (s *slotFlag) given() bool { return s.text != "" }

// at returns the slot that contains now. Periods follow the local wall clock, as cron does. Otherwise a job at
// midnight would miss a day when daylight saving time changes. Periods of an hour or less follow UTC, so that
// the repeated hour gets its own slots.
func (s *slotFlag) at(now time.Time) time.Time {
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
func (s *slotFlag) after(own time.Time, waited time.Duration) time.Time {
	if s.period == 0 {
		return own
	}
	return own.Add(max(waited, 0).Truncate(s.period))
}
