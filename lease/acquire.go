package lease

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
)

// acquisition holds the state of the attempts to acquire the lease for one tenure.
type acquisition struct {
	*runner
	mayHaveUnusedGrant    bool   // the store may have granted the lease to an acquire that the job abandoned
	lastReportedErrorKind string // the kind of error in the last HoldWaiting event
}

// acquire returns a grant whose deadline is shortened by Job.Margin. Before it returns an error, it tries to
// release any grant that the store may have made.
func (a *acquisition) acquire(ctx context.Context) (Grant, error) {
	returnBy := a.job.waitDeadline()
	waitCtx, cancel := a.job.withMaxWait(ctx)
	defer cancel()
	g, err := a.acquireWithRetry(waitCtx)
	if err == nil && ctx.Err() != nil {
		a.mayHaveUnusedGrant, err = true, context.Cause(ctx)
	}
	if err == nil {
		return g, nil
	}
	if a.mayHaveUnusedGrant {
		a.releaseUnusedGrant(ctx, returnBy)
	}
	if ctx.Err() != nil {
		if cause := context.Cause(ctx); !errors.Is(err, cause) || errors.Is(err, ErrHeld) {
			err = fmt.Errorf("%w; last error: %v", cause, err)
		}
	} else if waitCtx.Err() != nil {
		err = fmt.Errorf("waited %v: %w", a.job.MaxWait, err)
	}
	return Grant{}, fmt.Errorf("acquire lease %q: %w", a.job.Name, err)
}

// acquireWithRetry retries until it has the lease, ctx ends, or an error is permanent. The first call never joins the
// wait queue, because the HoldWaiting event needs the holder's name from a refusal.
func (a *acquisition) acquireWithRetry(ctx context.Context) (Grant, error) {
	var hint <-chan struct{}
	var unsubscribe func() // nil until the first refusal: a job that finds the lease free never subscribes
	defer func() {
		if unsubscribe != nil {
			unsubscribe()
		}
	}()
	waiter, _ := a.store.(Waiter)
	for failures := 0; ; failures++ {
		// The timeout is at most the grant's lifetime, because a later response would carry an expired grant.
		callCtx, cancel := context.WithTimeout(ctx, min(a.job.usableTTL(), maxCallTimeout))
		g, err := a.tryAcquire(callCtx, a.store.Acquire)
		cancel()
		var held *HeldError
		if errors.As(err, &held) && waiter != nil && !a.job.NoWait {
			a.reportWaiting(err)
			g, err = a.tryAcquire(ctx, waiter.AcquireWait)
			if err != nil && ctx.Err() != nil {
				err = held
			}
		}
		if err == nil || a.job.NoWait || ctx.Err() != nil || errors.Is(err, ErrInvalid) || errors.Is(err, ErrClosed) {
			return g, err
		}
		a.reportWaiting(err)
		pause := backoff(failures, a.job.TTL)
		if errors.As(err, &held) && errors.Is(err, ErrHeld) {
			failures, pause = 0, a.job.pollDelay(held.Remaining)
			if n, ok := a.store.(Notifier); ok && unsubscribe == nil {
				hint, unsubscribe = n.Released(a.job.Name)
			}
		}
		if !wait.SleepOrWake(ctx, pause, hint) {
			return Grant{}, err
		}
	}
}

// tryAcquire calls acquire once and shortens the grant's deadline by Job.Margin. It rejects a grant that has
// already expired or that has the previous tenure's token.
func (a *acquisition) tryAcquire(ctx context.Context, acquire func(context.Context, string, string, time.Duration) (Grant, error)) (Grant, error) {
	g, err := acquire(ctx, a.job.Name, a.job.Owner, a.job.TTL)
	shortened := g.WithMargin(a.job.Margin)
	switch {
	case err == nil && g.Token == a.lastToken:
		a.mayHaveUnusedGrant = true
		_ = a.job.callStore(ctx, func(ctx context.Context) error { return a.store.Release(ctx, g) })
		err = fmt.Errorf("token %d belongs to a grant that this job has already given up: %w", g.Token, ErrUnavailable)
	case err == nil && shortened.Remaining() <= 0:
		a.mayHaveUnusedGrant = true
		err = fmt.Errorf("the grant expired before the response arrived: %w",
			&LostError{Name: g.Name, Owner: g.Owner, Token: g.Token, Reason: ReasonExpired})
	case err == nil:
		return shortened, nil
	case !errors.Is(err, ErrHeld) && !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrInvalid):
		a.mayHaveUnusedGrant = true
	}
	return Grant{}, err
}

// reportWaiting emits a HoldWaiting event with err, unless the previous such event had the same kind of error.
func (a *acquisition) reportWaiting(err error) {
	kind := "other"
	for _, k := range []error{ErrHeld, ErrDenied, ErrUnavailable, ErrUnknownOutcome} {
		if errors.Is(err, k) {
			kind = k.Error()
			break
		}
	}
	if kind != a.lastReportedErrorKind {
		a.lastReportedErrorKind = kind
		a.events.add(HoldEvent{Kind: HoldWaiting, Err: err,
			Grant: Grant{Name: a.job.Name, Owner: a.job.Owner, TTL: a.job.TTL}})
	}
}

// pollDelay returns the delay before the next attempt to acquire a held lease. remaining is the time until the holder's
// grant expires. The holder may release the lease earlier, so Job.Poll caps the delay.
func (j Job) pollDelay(remaining time.Duration) time.Duration {
	d := min(max(remaining, j.TTL/50), j.Poll)
	return d + rand.N(d/4+1)
}
