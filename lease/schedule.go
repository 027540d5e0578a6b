package lease

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// Schedule returns the first time of a schedule that is later than the given one, or
// the zero time when there is none. All replicas have to use the same. Every and
// Daily return one, and so does a parser of cron expressions: Next of a schedule of
// github.com/robfig/cron/v3 is a Schedule.
type Schedule func(after time.Time) time.Time

// Every is the schedule of all multiples of d since the first day of year 1, in UTC:
// Every(time.Hour) is each full hour. It panics when d is not above zero.
func Every(d time.Duration) Schedule {
	if d <= 0 {
		panic(fmt.Sprintf("lease: Every with %v", d))
	}
	return func(after time.Time) time.Time { return after.Truncate(d).Add(d) }
}

// Daily is the schedule of one time of day in zone. It comes once on each day, also
// when the clocks there are changed: a time that they leave out comes later by as much.
func Daily(hour, minute int, zone *time.Location) Schedule {
	return func(after time.Time) time.Time {
		year, month, day := after.In(zone).Date()
		for {
			at := time.Date(year, month, day, hour, minute, 0, 0, zone)
			_, offset := at.Zone()
			if early := time.Date(year, month, day, hour, minute, -offset, 0, time.UTC).Sub(at); early > 0 {
				at = at.Add(early) // it was left out, and at is as much before the gap
			}
			if at.After(after) {
				return at
			}
			day++
		}
	}
}

// RunSchedule calls f once for each time of schedule, on one of the replicas that call
// RunSchedule, until ctx ends or the schedule does. Then it returns nil. Each call is
// one of Once, whose slot is that time.
//
// A time at which the store is away is run when the store is back. Of the times that
// passed meanwhile, or while f ran, or while no replica was up, the latest is made up
// for, however late that is: f can tell by its slot. That includes a time which a changed
// schedule has between the last run and now. A job that has never run begins with its
// next time.
//
// It ends with an error of f as RunLoop does: an error that need not end the schedule
// belongs into Job.Retry or a log. Where another replica keeps the lease for longer
// than the job may wait (Job.NoWait, Job.MaxWait), or the store is away for as long,
// this replica leaves that time out. When the store closes (Drainer) it returns ErrClosed
// at once, also between two times.
func RunSchedule(ctx context.Context, store Store, job Job, schedule Schedule, f func(ctx context.Context, slot time.Time, g Grant) error) error {
	slot, err := schedule.first(ctx, store, job)
	if err != nil {
		return err
	}
	for !slot.IsZero() && ctx.Err() == nil {
		if left := time.Until(slot); left > 0 { // a clock that is set brings the time nearer or puts it off
			if err := job.idle(ctx, store, min(left, time.Minute)); err != nil {
				return err
			}
			continue
		}
		ran, e := runOnce(ctx, store, job, slot, func(ctx context.Context, g Grant) error { return f(ctx, slot, g) })
		if ran || errors.Is(e.err, ErrInvalid) || errors.Is(e.err, ErrClosed) {
			if over, err := e.last(ctx); over {
				return err
			}
		}
		if !ran && e.began && (e.asked || errors.Is(e.err, ErrLost)) { // perhaps before the slot was marked
			sleep(ctx, backoff(0, cmp.Or(job.TTL, DefaultTTL)))
		} else {
			slot = schedule.due(slot)
		}
	}
	return nil
}

// first returns the time with which a replica begins: the latest that was missed since the
// job last began, or else the next. Its error is ErrInvalid.
func (s Schedule) first(ctx context.Context, store Store, job Job) (time.Time, error) {
	now := time.Now()
	next := s(now)
	r, err := newRunner(store, job, func(context.Context, Grant) error { return nil })
	if err != nil || job.Disabled {
		return next, err
	}
	ctx, cancel := r.job.early(ctx)
	defer cancel()
	if !next.IsZero() { // from then on it is the latest, whatever was missed
		ctx, cancel = context.WithDeadline(ctx, next)
		defer cancel()
	}
	o := &once{job: r.job, slot: now}
	var mark time.Time
	if err = o.on(store); err == nil {
		err = o.job.retry(ctx, func(ctx context.Context) (err error) {
			mark, err = o.mark(ctx)
			return err
		})
	}
	switch {
	case errors.Is(err, ErrInvalid):
		return time.Time{}, fmt.Errorf("run a schedule under lease %q: %w", job.Name, err)
	case mark.IsZero() || mark.After(now):
		return next, nil
	}
	return s.due(mark.Local()), nil // a cron expression is read in the zone of the time that it is given
}

// due returns the time that comes after slot, or the latest such that has passed.
func (s Schedule) due(slot time.Time) time.Time {
	now := time.Now()
	passed := func(t time.Time) bool { return !t.IsZero() && !t.After(now) }
	if slot = s(slot); !passed(slot) {
		return slot
	}
	for step := now.Sub(slot) / 2; step > 0; step /= 2 { // millions of times may have passed
		if later := s(slot.Add(step)); passed(later) {
			slot = later
		}
	}
	for later := s(slot); passed(later); later = s(slot) {
		slot = later
	}
	return slot
}
