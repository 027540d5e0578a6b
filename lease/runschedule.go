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
	job.Latest = func(slot time.Time) time.Time {
		now := job.now()
		if latest := slotmark.LatestDue(schedule, slot, now); !latest.After(now) {
			return latest
		}
		return slot
	}
	slot, err := schedule.firstSlot(ctx, store, job)
	if err != nil {
		return err
	}
	var delay time.Duration // after a failure, so that another replica gets the lease first
	for repeats := 0; ; {
		if slot, err = schedule.waitForSlot(ctx, store, job, slot); err == nil && delay > 0 {
			err = job.idle(ctx, store, delay)
		}
		if err != nil || slot.IsZero() || ctx.Err() != nil {
			return err
		}
		if job.Retry != nil {
			job.nextSlot = schedule(slot)
		}
		o := &slotRun{slot: slot, schedule: schedule}
		e := o.run(ctx, store, job, func(ctx context.Context, g Grant) error { return f(ctx, o.slot, g) })
		slot = o.slot
		repeat := job.UntilSuccess && o.ran && !o.slotDone
		if repeat && (job.Retry == nil || e.outcome != OutcomeFailed) {
			e.yielded = true // Job.Retry has not declared the error final
		}
		if o.ran || errors.Is(e.err, ErrInvalid) || errors.Is(e.err, ErrClosed) {
			if over, err := e.endsLoop(ctx); over {
				return err
			}
		}
		if delay = 0; !o.ran && e.started && (e.handoverRequested || errors.Is(e.err, ErrLost)) { // perhaps before the slot was marked
			delay = backoff(0, o.job.TTL)
			continue
		}
		if !o.ran && !o.slotDone && e.err != nil && ctx.Err() == nil && !errors.Is(e.err, ErrHeld) {
			o.reportSkipped(slot, fmt.Errorf("this replica skips slot %s: %w", slotmark.FormatSlot(slot), e.err))
			o.close()
		}
		next := slotmark.LatestDue(schedule, slot, job.now())
		if left := next.Sub(job.now()); repeat && (next.IsZero() || left > 0) {
			delay = max(e.retryDelay, min(o.job.yieldDelay(result{})<<min(repeats, 16), maxRepeatDelay))
			repeats++
			if next.IsZero() || delay < left {
				continue
			}
		}
		if slot, repeats, delay = next, 0, 0; e.yielded {
			delay = schedule.limitDelay(o.job.yieldDelay(result{}), slot, job.now())
		}
	}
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
