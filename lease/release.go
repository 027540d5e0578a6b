package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// endGrant releases the lease after the job's function has returned. It first keeps the lease until the time until
// (Job.AtLeast). If that needs a wait, and mayWait is false or the wait is interrupted, endGrant leaves the grant to
// expire instead of releasing it.
func (r *runner) endGrant(ctx, drain context.Context, t *tenure, until time.Time, mayWait bool) {
	g, lost := t.latestGrant(), t.lossCause()
	limit := r.job.ReleaseTimeout
	switch {
	case lost == nil:
	case lost.Reason == ReasonExpired:
		// The grant may still be live at the store, because of Job.Margin or a renewal whose response was lost.
		limit = r.job.callTimeout()
	default:
		return
	}
	var err error
	left := time.Until(until)
	for ; left > 0; left = time.Until(until) {
		g, err = r.extend(ctx, g, left)
		if errors.Is(err, ErrLost) {
			if lost == nil {
				r.events.add(HoldEvent{Kind: HoldLost, Grant: g, Err: err})
			}
			return
		}
		pause := left
		if toExpiry := r.timeToExpiry(g); toExpiry < left {
			pause = min(left, max(toExpiry/2, r.job.TTL/10))
		}
		if !mayWait || !wait.SleepOrWake(ctx, pause, drain.Done()) || drain.Err() != nil {
			break
		}
	}
	if left <= 0 {
		g = g.WithOutcome(r.outcomeToRecord())
		err = r.releaseWithTimeout(ctx, r.releaseWaitDeadline, limit, func(ctx context.Context) error { return r.release(ctx, g) })
	}
	switch {
	case left > 0 || err != nil:
		r.events.add(HoldEvent{Kind: HoldExpiring, Grant: g, Remaining: r.timeToExpiry(g), Err: err})
	case lost == nil:
		r.events.add(HoldEvent{Kind: HoldReleased, Grant: g})
	}
}

// timeToExpiry returns how long the lease of g remains held. It adds back the margin that was subtracted from g.
func (r *runner) timeToExpiry(g Grant) time.Duration { return g.Remaining() + r.job.Margin }

// extend renews g so that the lease remains held for d even if this process exits. If the store rejects so long a TTL,
// extend halves the TTL until the store accepts it.
func (r *runner) extend(ctx context.Context, g Grant, d time.Duration) (Grant, error) {
	if r.timeToExpiry(g) >= d {
		return g, nil
	}
	ctx, cancel := withDetachedTimeout(ctx, r.job.ReleaseTimeout)
	defer cancel()
	for ttl := max(Longer(Longer(d)), r.job.TTL); ; ttl = max(ttl/2, r.job.TTL) { // Longer offsets the drift
		err := r.job.retryStoreCall(ctx, func(ctx context.Context) error {
			renewed, err := r.store.Renew(ctx, g, (ttl + ttlUnit - 1).Truncate(ttlUnit))
			if err == nil {
				g = renewed.WithMargin(r.job.Margin)
			}
			return err
		})
		if !errors.Is(err, ErrInvalid) || ttl == r.job.TTL { // ErrInvalid: ttl is above the store's limit
			return g, err
		}
	}
}

// withDetachedTimeout returns a context that has the values of ctx and ends after d, even if ctx ends earlier.
func withDetachedTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), d)
}

// release releases g, with retries. A grant that has already ended is not an error.
func (r *runner) release(ctx context.Context, g Grant) error {
	err := r.job.retryStoreCall(ctx, func(ctx context.Context) error { return r.store.Release(ctx, g) })
	if errors.Is(err, ErrLost) {
		err = nil
	}
	return err
}

// releaseUnusedGrant releases any grant that the store made for an abandoned acquire.
func (r *runner) releaseUnusedGrant(ctx context.Context, returnBy time.Time) {
	_ = r.releaseWithTimeout(ctx, returnBy, r.job.ReleaseTimeout, func(ctx context.Context) error {
		var g Grant
		err := r.job.retryStoreCall(ctx, func(ctx context.Context) (err error) { // acquire again to learn the token
			g, err = r.store.Acquire(ctx, r.job.Name, r.job.Owner, r.job.TTL)
			return err
		})
		if err != nil {
			return err
		}
		return r.release(ctx, g)
	})
}

// releaseWithTimeout calls release with a context that ends after limit. If returnBy is not zero, it stops waiting at
// that time, and release continues in the background. If the caller has canceled ctx, it waits for release regardless
// of returnBy, because the process may be about to exit.
func (r *runner) releaseWithTimeout(ctx context.Context, returnBy time.Time, limit time.Duration, release func(context.Context) error) error {
	releaseCtx, cancel := withDetachedTimeout(ctx, limit)
	if returnBy.IsZero() {
		defer cancel()
		return release(releaseCtx)
	}
	_, unregister := registerJob(r.store)
	done := make(chan error, 1)
	go func() { // the timeout of releaseCtx limits this goroutine's lifetime
		err := release(releaseCtx)
		cancel()
		unregister()
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(time.Until(returnBy)):
	}
	if ctx.Err() != nil && !errors.Is(context.Cause(ctx), errSlotAlreadyMarked) {
		return <-done
	}
	return fmt.Errorf("release lease %q: no response within Job.MaxWait: %w", r.job.Name, ErrUnknownOutcome)
}
