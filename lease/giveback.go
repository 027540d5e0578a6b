package lease

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// giveBack ends the lease of a job that has returned: by a release, but not before
// until. If it cannot wait for that, it leaves the grant to expire by itself.
func (r *runner) giveBack(ctx, drain context.Context, t *tenure, until time.Time, wait bool) {
	g, lost := t.latest(), t.lost()
	limit := r.job.ReleaseTimeout
	switch {
	case lost == nil:
	case lost.Reason == ReasonExpired:
		// At the store the grant may last longer: by the margin, or by a renewal
		// whose answer never came.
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
		if stays := r.stays(g); stays < left {
			pause = min(left, max(stays/2, r.job.TTL/10))
		}
		if !wait || !sleepUntil(ctx, pause, drain.Done()) || drain.Err() != nil {
			break
		}
	}
	if left <= 0 {
		g = g.WithOutcome(r.recorded())
		err = r.behind(ctx, r.returnBy, limit, func(ctx context.Context) error { return r.release(ctx, g) })
	}
	switch {
	case left > 0 || err != nil:
		r.events.add(HoldEvent{Kind: HoldExpiring, Grant: g, Remaining: r.stays(g), Err: err})
	case lost == nil:
		r.events.add(HoldEvent{Kind: HoldReleased, Grant: g})
	}
}

// stays returns how long the name of g stays taken, with the margin that was taken
// off g.
func (r *runner) stays(g Grant) time.Duration { return g.Remaining() + r.job.Margin }

// extend lets the name of g stay taken for d, also without this process, or for as
// long as the store allows.
func (r *runner) extend(ctx context.Context, g Grant, d time.Duration) (Grant, error) {
	if r.stays(g) >= d {
		return g, nil
	}
	ctx, cancel := beyond(ctx, r.job.ReleaseTimeout)
	defer cancel()
	for ttl := max(Longer(Longer(d)), r.job.TTL); ; ttl = max(ttl/2, r.job.TTL) { // a holder counts it shorter
		err := r.job.retry(ctx, func(ctx context.Context) error {
			longer, err := r.store.Renew(ctx, g, (ttl + ttlUnit - 1).Truncate(ttlUnit))
			if err == nil {
				g = longer.WithMargin(r.job.Margin)
			}
			return err
		})
		if !errors.Is(err, ErrInvalid) || ttl == r.job.TTL { // else it is above the store's limit
			return g, err
		}
	}
}

// beyond returns a context that ends after d, whether ctx has ended or not.
func beyond(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), d)
}

// release releases g.
func (r *runner) release(ctx context.Context, g Grant) error {
	err := r.job.retry(ctx, func(ctx context.Context) error { return r.store.Release(ctx, g) })
	if errors.Is(err, ErrLost) {
		err = nil
	}
	return err
}

// giveBackUnused gives back what the store may have granted to an acquire without
// an answer.
func (r *runner) giveBackUnused(ctx context.Context, returnBy time.Time) {
	_ = r.behind(ctx, returnBy, r.job.ReleaseTimeout, func(ctx context.Context) error {
		var g Grant
		err := r.job.retry(ctx, func(ctx context.Context) (err error) { // which tells the token
			g, err = r.store.Acquire(ctx, r.job.Name, r.job.Owner, r.job.TTL)
			return err
		})
		if err != nil {
			return err
		}
		return r.release(ctx, g)
	})
}

// behind calls back, which gives a grant back, with a context that ends after limit. From
// returnBy on, unless that is zero, back goes on behind the caller; but not behind one that
// has ended ctx: the process may be about to exit.
func (r *runner) behind(ctx context.Context, returnBy time.Time, limit time.Duration, back func(context.Context) error) error {
	limited, cancel := beyond(ctx, limit)
	if returnBy.IsZero() {
		defer cancel()
		return back(limited)
	}
	_, release := register(r.store)
	done := make(chan error, 1)
	go func() { // ends with limited
		err := back(limited)
		cancel()
		release()
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-time.After(time.Until(returnBy)):
	}
	if ctx.Err() != nil && !errors.Is(context.Cause(ctx), errBegun) {
		return <-done
	}
	return fmt.Errorf("release lease %q: no response within Job.MaxWait: %w", r.job.Name, ErrUnknownOutcome)
}
