package run

import (
	"testing"
	"time"
	_ "time/tzdata"
)

// A job that cron starts every day, half day or hour gets a new slot each time, even when daylight saving time
// changes. No run is skipped as a duplicate.
func TestSlot_DaylightSavingTime(t *testing.T) {
	for _, zone := range []string{"UTC", "Europe/London", "Europe/Berlin", "America/New_York", "Australia/Sydney"} {
		in, err := time.LoadLocation(zone)
		if err != nil {
			t.Fatal(err)
		}
		for _, period := range []time.Duration{24 * time.Hour, 12 * time.Hour, time.Hour} {
			var s slotFlag
			if err := s.Set(period.String()); err != nil {
				t.Fatal(err)
			}
			for hour := range min(24, int(period.Hours())) {
				var last time.Time
				for run := range 366 * 24 * time.Hour / period {
					now := time.Date(2026, 1, 1, hour+int(run)*int(period.Hours()), 0, 1, 0, in)
					if period == time.Hour { // cron runs an hourly job after each elapsed hour, whatever the wall clock shows
						now = time.Date(2026, 1, 1, 0, 0, 1, 0, in).Add(run * period)
					}
					at := s.slotAt(now)
					if !at.After(last) {
						t.Errorf("every %v: the slot at %v is %v, want a later one than the previous run's", period, now, at)
					}
					last = at
				}
			}
		}
	}
}

func TestSlot_MovesOnByWholePeriods(t *testing.T) {
	const day = 24 * time.Hour
	own := time.Date(2026, 12, 24, 0, 0, 0, 0, time.UTC)
	for waited, want := range map[time.Duration]time.Duration{-2 * day: 0, 2 * time.Minute: 0, day - 1: 0, day: day, 3*day + time.Hour: 3 * day} {
		if got := (&slotFlag{period: day}).slotAfterWait(own, waited); !got.Equal(own.Add(want)) {
			t.Errorf("after %v: slot %v, want %v", waited, got, own.Add(want))
		}
	}
	if got := (&slotFlag{time: own}).slotAfterWait(own, 3*day); !got.Equal(own) {
		t.Errorf("an explicit time moved to %v", got)
	}
}
