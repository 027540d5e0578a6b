package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/slotmark"
)

// maxRepeatDelay caps the growing delay before a replica repeats a slot (Job.UntilSuccess).
const maxRepeatDelay = 5 * time.Minute

// RunSchedule calls f for each slot of schedule, on one of the replicas that call RunSchedule with
// the same job name. It blocks until ctx or the schedule ends, and then returns nil. Each run
// follows the rules of [Once], so the store must be a [DataStore] and an [Inspector]. Package jobs has
// a scheduler that also recovers panics, counts attempts across replicas and records each outcome.
//
// By default, a slot runs at most once. An error from f ends RunSchedule on this replica, unless
// [Job.Retry] requests another attempt.
//
// With [Job.UntilSuccess], a slot whose run failed, was interrupted or crashed is repeated until
// one run succeeds or the next slot is due. The other replicas try first, while this one backs off
// exponentially, up to 5 minutes. An error then ends RunSchedule only if Job.Retry returns 0 for
// it.
//
// If slots are missed because the store is unavailable, f is still running or no replica is up, the
// latest missed slot runs as soon as possible, however late that is. [HoldSkipped] reports the
// others. After a change of schedule, slots of the new schedule since the last run count as missed.
// A job that has never run starts with its next slot. A replica that cannot acquire the lease in
// time ([Job.NoWait], [Job.MaxWait]) skips the slot.
//
// When a [Drainer] closes, RunSchedule returns [ErrClosed] immediately, even between two slots.
func RunSchedule(ctx context.Context, store Store, job Job, schedule Schedule, f func(ctx context.Context, slot time.Time, g Grant) error) error {
	if job.UntilSuccess {
		job = job.withDefaultMaxFailures()
	}
	loop := &scheduleLoop{store: store, job: job, schedule: schedule, f: f}
	loop.job.Latest = loop.latestDue
	return loop.run(ctx)
}

// scheduleLoop is the state of one call to RunSchedule.
type scheduleLoop struct {
	store    Store
	job      Job
	schedule Schedule
	f        func(ctx context.Context, slot time.Time, g Grant) error

	slot    time.Time     // the slot to attempt next; zero when the schedule has ended
	delay   time.Duration // extra wait once slot is due, so that another replica gets the lease first
	repeats int           // this replica's unsuccessful runs of slot (Job.UntilSuccess)
}

// run attempts one slot after another, until ctx or the schedule ends or an error is final.
func (l *scheduleLoop) run(ctx context.Context) (err error) {
	l.slot, err = l.schedule.firstSlot(ctx, l.store, l.job)
	if err != nil {
		return err
	}
	for {
		if err := l.wait(ctx); err != nil {
			return err
		}
		if l.slot.IsZero() || ctx.Err() != nil {
			return nil
		}
		attempt, end := l.attemptSlot(ctx)
		if stop, err := endsSchedule(ctx, attempt, end); stop {
			return err
		}
		if lostBeforeRun(attempt, end) {
			l.delay = backoff(0, attempt.job.TTL) // try the slot again, because it may still be open
			continue
		}
		reportIfSkipped(ctx, attempt, end)
		l.advance(attempt, end)
	}
}

// latestDue implements Job.Latest. It returns the latest slot after slot that is due, or slot if there is none.
func (l *scheduleLoop) latestDue(slot time.Time) time.Time {
	now := l.job.now()
	if latest := slotmark.LatestDue(l.schedule, slot, now); !latest.After(now) {
		return latest
	}
	return slot
}

// wait blocks until l.slot is due and l.delay has passed, or until ctx ends. It returns ErrClosed if the store
// starts to close.
func (l *scheduleLoop) wait(ctx context.Context) (err error) {
	l.slot, err = l.schedule.waitForSlot(ctx, l.store, l.job, l.slot)
	if err != nil || l.delay <= 0 {
		return err
	}
	return l.job.idle(ctx, l.store, l.delay)
}

// attemptSlot tries to run l.slot as Once does. If a later slot becomes due while it waits for the lease, that slot
// replaces l.slot.
func (l *scheduleLoop) attemptSlot(ctx context.Context) (*slotRun, tenureEnd) {
	if l.job.Retry != nil {
		l.job.nextSlot = l.schedule(l.slot)
	}
	attempt := &slotRun{slot: l.slot, schedule: l.schedule}
	end := attempt.run(ctx, l.store, l.job, func(ctx context.Context, g Grant) error {
		return l.f(ctx, attempt.slot, g)
	})
	l.slot = attempt.slot
	if l.needsRepeat(attempt) && (l.job.Retry == nil || end.outcome != OutcomeFailed) {
		end.yielded = true // Job.Retry has not declared the error final
	}
	return attempt, end
}

// needsRepeat reports whether the function ran without a recorded success, and Job.UntilSuccess requires one.
func (l *scheduleLoop) needsRepeat(attempt *slotRun) bool {
	return l.job.UntilSuccess && attempt.ran && !attempt.slotDone
}

// advance sets the slot and the delay for the next attempt. It keeps a slot that needs repeating, unless the next
// slot is due before the backoff ends.
func (l *scheduleLoop) advance(attempt *slotRun, end tenureEnd) {
	next := slotmark.LatestDue(l.schedule, l.slot, l.job.now())
	untilNext := next.Sub(l.job.now())
	yieldDelay := attempt.job.yieldDelay(result{})
	repeatDelay := max(end.retryDelay, min(yieldDelay<<min(l.repeats, 16), maxRepeatDelay))
	if l.needsRepeat(attempt) && (next.IsZero() || repeatDelay < untilNext) {
		l.delay = repeatDelay
		l.repeats++
		return
	}
	l.slot, l.repeats, l.delay = next, 0, 0
	if end.yielded {
		l.delay = l.schedule.limitDelay(yieldDelay, next, l.job.now())
	}
}

// endsSchedule reports whether RunSchedule must return after this attempt, and with which error. If the function was
// not called, only a permanent error ends the schedule.
func endsSchedule(ctx context.Context, attempt *slotRun, end tenureEnd) (stop bool, err error) {
	if attempt.ran || errors.Is(end.err, ErrInvalid) || errors.Is(end.err, ErrClosed) {
		return end.endsLoop(ctx)
	}
	return false, nil
}

// lostBeforeRun reports whether the lease was acquired, but lost or handed over before the function was called.
func lostBeforeRun(attempt *slotRun, end tenureEnd) bool {
	return !attempt.ran && end.started && (end.handoverRequested || errors.Is(end.err, ErrLost))
}

// reportIfSkipped reports HoldSkipped if an error kept this replica from running an open slot. A lease that another
// replica holds and a canceled ctx are not reported.
func reportIfSkipped(ctx context.Context, attempt *slotRun, end tenureEnd) {
	if attempt.ran || attempt.slotDone || end.err == nil || ctx.Err() != nil || errors.Is(end.err, ErrHeld) {
		return
	}
	reason := fmt.Errorf("this replica skips slot %s: %w", slotmark.FormatSlot(attempt.slot), end.err)
	attempt.reportSkipped(attempt.slot, reason)
	attempt.close() // waits until the event is delivered
}

// limitDelay caps a delay before slot at half of the time until the following slot, so that yielding to other
// replicas never causes the slot to be missed.
func (s Schedule) limitDelay(delay time.Duration, slot, now time.Time) time.Duration {
	if slot.IsZero() {
		return delay
	}
	following := s(slot)
	if following.IsZero() {
		return delay
	}
	return min(delay, following.Sub(slot)/2, following.Sub(now)/2)
}

// waitForSlot waits until slot is due or ctx ends, and returns the slot. If the local clock is set back meanwhile,
// the slot came from a wrong clock, and waitForSlot switches to the next slot by the new time. Only the mark keeps
// slots from running twice, so a job without one (Job.Disabled) keeps its slot.
func (s Schedule) waitForSlot(ctx context.Context, store Store, job Job, slot time.Time) (time.Time, error) {
	var before time.Time
	for !slot.IsZero() && ctx.Err() == nil {
		now := job.now().Round(0) // compare wall clock readings, not monotonic ones
		if !slot.After(now) {
			break
		}
		if !job.Disabled && slot.Sub(now) > time.Minute && (before.IsZero() || !now.After(before)) {
			if sooner := s(now); !sooner.IsZero() && sooner.Before(slot) {
				slot = sooner
			}
		}
		before = now
		if err := job.idle(ctx, store, min(slot.Sub(now), time.Minute)); err != nil {
			return slot, err
		}
	}
	return slot, nil
}

// firstSlot returns the slot with which a replica starts: the latest one missed since the job last ran, or else the
// next one. The only error that it returns is ErrInvalid.
func (s Schedule) firstSlot(ctx context.Context, store Store, job Job) (time.Time, error) {
	now := job.now()
	next := s(now)
	r, err := newRunner(store, job, func(context.Context, Grant) error { return nil })
	if err != nil || job.Disabled {
		return next, err
	}
	defer r.close()
	ctx, cancel := r.job.withMaxWait(ctx)
	defer cancel()
	if !next.IsZero() { // once next is due, it supersedes any missed slot
		ctx, cancel = context.WithTimeout(ctx, next.Sub(now))
		defer cancel()
	}
	o, waiting := &slotRun{runner: r, slot: now}, acquisition{runner: r}
	var m slotmark.Mark
	if err = o.setStore(store); err == nil {
		err = o.job.retry(ctx, func(call context.Context) (err error) {
			m, err = o.readMark(call)
			if err != nil && ctx.Err() == nil && !errors.Is(err, ErrInvalid) {
				waiting.reportWaiting(err)
			}
			return err
		})
	}
	if errors.Is(err, ErrInvalid) {
		return time.Time{}, fmt.Errorf("run a schedule under lease %q: %w", job.Name, err)
	}
	if last := m.Before(now); !last.IsZero() {
		return slotmark.LatestDue(s, last.Local(), job.now()), nil // a cron expression is evaluated in the zone of its argument
	}
	return next, nil
}
