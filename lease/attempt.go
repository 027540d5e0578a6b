package lease

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// errReturnedEarly is the failure of a function that is expected to run until its context ends.
var errReturnedEarly = errors.New("the function returned before its context ended")

// result describes how the job's function ended in the latest tenure.
type result struct {
	outcome Outcome // empty if the function was not called

	// yielded is true if Job.Retry requested another attempt after retryDelay, but the failure limit was reached, so
	// that this replica leaves the lease to the others.
	yielded    bool
	retryDelay time.Duration
}

// withRetries wraps the job's function. The wrapper reports each failure, retries as Job.Retry and Job.MaxFailures
// allow, and stores the outcome in r.result.
func (r *runner) withRetries(f func(context.Context, Grant) error) func(context.Context, Grant) error {
	return func(ctx context.Context, g Grant) error {
		for failures := 1; ; failures++ {
			r.result.outcome = OutcomeFailed // remains if f panics
			err := f(ctx, g)
			switch {
			case g.Check() != nil || ctx.Err() != nil:
				r.result.outcome = OutcomeInterrupted
				return err
			case err == nil && !r.job.runsUntilCanceled:
				r.result.outcome = OutcomeSucceeded
				return nil
			}
			r.events.add(HoldEvent{Kind: HoldFailed, Grant: g.WithMargin(0), Remaining: g.Remaining(), Err: cmp.Or(err, errReturnedEarly)})
			if err == nil || r.job.Retry == nil {
				return err
			}
			pause := r.job.Retry(err)
			if pause > 0 && r.job.reachedFailureLimit(failures) {
				r.result.yielded, r.result.retryDelay = true, pause
				return err
			}
			if pause <= 0 || !sleep(ctx, pause) {
				return err
			}
		}
	}
}

// outcomeToRecord returns the outcome to store with the release.
func (r *runner) outcomeToRecord() Outcome {
	if r.job.RecordFailuresOnly && r.result.outcome != OutcomeFailed {
		return ""
	}
	return r.result.outcome
}

// reachedFailureLimit reports whether the holder must release the lease after this many failures.
func (j Job) reachedFailureLimit(failures int) bool {
	switch {
	case j.Disabled || j.MaxFailures < 0:
		return false
	case j.MaxFailures > 0:
		return failures >= j.MaxFailures
	}
	return failures >= DefaultMaxFailures && !j.nextSlot.IsZero() && !j.now().Before(j.nextSlot)
}

// withDefaultMaxFailures returns j with the default failure limit for work that another replica can continue.
func (j Job) withDefaultMaxFailures() Job {
	j.MaxFailures = cmp.Or(j.MaxFailures, DefaultMaxFailures)
	return j
}

// yieldDelay returns how long a replica waits after it has yielded the lease. The delay is long enough for replicas
// that poll the store to find the lease free.
func (j Job) yieldDelay(res result) time.Duration { return max(res.retryDelay, 2*j.Poll) }
