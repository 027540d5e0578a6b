package lease

import (
	"fmt"
	"time"
)

// Schedule defines the slots (scheduled times) of a job for [RunSchedule]. It returns the first
// slot that is later than after, or the zero time if there is none. All replicas must use the same
// schedule, and its slots must be fixed times: a function that adds an interval to its argument gives
// each replica its own slots.
//
// RunSchedule calls the schedule on the caller's goroutine, at times while it holds the lease, so the
// schedule must not block. Its panic continues in the caller of RunSchedule.
//
// [Every] and [Daily] return common schedules. For a cron expression, pass the Next method of a
// github.com/robfig/cron/v3 schedule to [InZone].
type Schedule func(after time.Time) time.Time

// Every returns a schedule with a slot at each multiple of d since the zero time, in UTC. For
// example, Every(time.Hour) has a slot at each full hour. It panics if d is not positive.
func Every(d time.Duration) Schedule {
	if d <= 0 {
		panic(fmt.Sprintf("lease: Every: interval is %v, want more than 0", d))
	}
	return func(after time.Time) time.Time { return after.Truncate(d).Add(d) }
}

// Daily returns a schedule with one slot per day, at the given time in zone, which must not be nil.
// Days on which daylight saving time starts or ends also have exactly one slot. If the clocks skip
// the given time, the slot is delayed by the length of the jump.
func Daily(hour, minute int, zone *time.Location) Schedule {
	return func(after time.Time) time.Time {
		for year, month, day := after.In(zone).Date(); ; day++ {
			if at := fromWallClock(time.Date(year, month, day, hour, minute, 0, 0, time.UTC), zone); at.After(after) {
				return at
			}
		}
	}
}

// InZone returns a schedule that evaluates wall, such as the Next method of a cron schedule, in
// zone. Cron libraries typically drop a time that daylight saving skips, and return a repeated time
// twice. The returned schedule has each such time exactly once, like [Daily]. A schedule that fires
// every hour keeps firing through the repeated hour.
//
// If wall adds a fixed interval to its argument, as "@every 1h" does, InZone returns [Every] with that
// interval, so that all replicas compute the same slots.
//
// wall must use the time zone of its argument. InZone returns [ErrInvalid] if zone is nil or wall
// has its own zone, as a cron expression that starts with CRON_TZ does.
func InZone(zone *time.Location, wall Schedule) (Schedule, error) {
	var f Faults
	probe := wallClock(time.Now(), time.UTC)
	oddZone := time.FixedZone("", 7*60) // no real zone has this offset
	if zone == nil {
		f.Add("zone", "nil", "a time zone, such as time.UTC")
	}
	if next := wall(probe); !next.IsZero() && !wallClock(wall(fromWallClock(probe, oddZone)), oddZone).Equal(next) {
		f.Add("schedule", "tied to a time zone", `one that uses the zone of its argument, such as "30 2 * * *" without CRON_TZ`)
	}
	if err := f.Err(); err != nil {
		return nil, err
	}
	if d := wall.interval(probe); d > 0 {
		return Every(d), nil
	}
	firesAt := func(w time.Time) bool { return wall(w.Add(-1)).Equal(w) }
	return func(after time.Time) (next time.Time) {
		consider := func(at time.Time) {
			if at.After(after) && (next.IsZero() || at.Before(next)) {
				next = at
			}
		}
		// Start from the smaller of the nearby UTC offsets: around a daylight saving change, a time that reads earlier
		// on the wall clock can still be in the future.
		offset := min(offsetAt(after.Add(-maxDSTJump), zone), offsetAt(after.Add(maxDSTJump), zone))
		for w := wall(after.UTC().Add(offset)); !w.IsZero(); w = wall(w) {
			at := fromWallClock(w, zone)
			consider(at)
			if at.After(after) && wallClock(at, zone).Equal(w) {
				break
			}
		}
		if at := wall(after.In(zone)); !at.IsZero() {
			if w := wallClock(at, zone); firesAt(w.Add(-time.Hour)) && firesAt(w.Add(time.Hour)) {
				consider(at)
			}
		}
		return next
	}, nil
}

// maxDSTJump exceeds any change of the clocks for daylight saving time.
const maxDSTJump = 3 * time.Hour

// offsetAt returns how far zone is ahead of UTC at t.
func offsetAt(t time.Time, zone *time.Location) time.Duration {
	_, seconds := t.In(zone).Zone()
	return time.Duration(seconds) * time.Second
}

// wallClock returns what the clocks in zone show at t, as a time in UTC.
func wallClock(t time.Time, zone *time.Location) time.Time { return t.UTC().Add(offsetAt(t, zone)) }

// fromWallClock is the inverse of wallClock. If daylight saving time skips w, the result is w plus the length of the
// jump.
func fromWallClock(w time.Time, zone *time.Location) time.Time {
	at := time.Date(w.Year(), w.Month(), w.Day(), w.Hour(), w.Minute(), w.Second(), w.Nanosecond(), zone)
	return at.Add(max(w.Sub(wallClock(at, zone)), 0))
}

// interval returns the time that s adds to its argument, or 0 if the slots of s are fixed times.
func (s Schedule) interval(probe time.Time) time.Duration {
	probe = probe.Truncate(time.Second)
	next := s(probe)
	if d := next.Sub(probe); d > time.Second && s(probe.Add(time.Second)).Equal(next.Add(time.Second)) {
		return d
	}
	return 0
}
