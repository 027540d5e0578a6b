package lease

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"
)

// acquisition acquires the lease for one tenure.
type acquisition struct {
	*runner
	unused   bool   // the store may have granted the lease without this process using it
	reported string // the kind of reason in the last HoldWaiting
}

// acquire returns a grant with the margin taken off, or an error. With an error it
// has given back what the store may have granted, as far as the store answers.
func (a *acquisition) acquire(ctx context.Context) (Grant, error) {
	returnBy := a.job.waitsUntil()
	wait, cancel := a.job.early(ctx)
	defer cancel()
	g, err := a.loop(wait)
	if err == nil && ctx.Err() != nil {
		a.unused, err = true, context.Cause(ctx)
	}
	if err == nil {
		return g, nil
	}
	if a.unused {
		a.giveBackUnused(ctx, returnBy)
	}
	if ctx.Err() != nil {
		if cause := context.Cause(ctx); !errors.Is(err, cause) || errors.Is(err, ErrHeld) {
			err = fmt.Errorf("%w; last error: %v", cause, err)
		}
	} else if wait.Err() != nil {
		err = fmt.Errorf("waited %v: %w", a.job.MaxWait, err)
	}
	return Grant{}, fmt.Errorf("acquire lease %q: %w", a.job.Name, err)
}

// loop tries until it has the lease, ctx ends, or another try cannot help. It gets
// in line only behind a refusal, because that says who has the lease.
func (a *acquisition) loop(ctx context.Context) (Grant, error) {
	var hint <-chan struct{}
	var stop func() // nil until the first refusal: a free name costs no notification
	defer func() {
		if stop != nil {
			stop()
		}
	}()
	waiter, _ := a.store.(Waiter)
	for failures := 0; ; failures++ {
		// A grant is over when its answer takes longer.
		one, cancel := context.WithTimeout(ctx, min(a.job.usable(), longestCall))
		g, err := a.try(one, a.store.Acquire)
		cancel()
		var held *HeldError
		if errors.As(err, &held) && waiter != nil && !a.job.NoWait {
			a.reportWaiting(err)
			g, err = a.try(ctx, waiter.AcquireWait)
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
			failures, pause = 0, a.job.poll(held.Remaining)
			if n, ok := a.store.(Notifier); ok && stop == nil {
				hint, stop = n.Released(a.job.Name)
			}
		}
		if !sleepUntil(ctx, pause, hint) {
			return Grant{}, err
		}
	}
}

// try calls acquire once, and returns a grant with the margin taken off under which
// a job can begin.
func (a *acquisition) try(ctx context.Context, acquire func(context.Context, string, string, time.Duration) (Grant, error)) (Grant, error) {
	g, err := acquire(ctx, a.job.Name, a.job.Owner, a.job.TTL)
	mine := g.WithMargin(a.job.Margin)
	switch {
	case err == nil && g.Token == a.last:
		a.unused = true
		_ = a.job.call(ctx, func(ctx context.Context) error { return a.store.Release(ctx, g) })
		err = fmt.Errorf("token %d belongs to a grant that this job has already given up: %w", g.Token, ErrUnavailable)
	case err == nil && mine.Remaining() <= 0:
		a.unused = true
		err = fmt.Errorf("the grant expired before the response arrived: %w",
			&LostError{Name: g.Name, Owner: g.Owner, Token: g.Token, Reason: ReasonExpired})
	case err == nil:
		return mine, nil
	case !errors.Is(err, ErrHeld) && !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrInvalid):
		a.unused = true
	}
	return Grant{}, err
}

// reportWaiting reports why the lease could not be acquired, if the kind of reason
// is another than before.
func (a *acquisition) reportWaiting(err error) {
	kind := "other"
	for _, k := range []error{ErrHeld, ErrDenied, ErrUnavailable, ErrUnknownOutcome} {
		if errors.Is(err, k) {
			kind = k.Error()
			break
		}
	}
	if kind != a.reported {
		a.reported = kind
		a.events.add(HoldEvent{Kind: HoldWaiting, Err: err,
			Grant: Grant{Name: a.job.Name, Owner: a.job.Owner, TTL: a.job.TTL}})
	}
}

// poll returns the pause before the next try for a lease that another owner holds
// for remaining. The holder may renew or release before that, so Poll limits the
// pause.
func (j Job) poll(remaining time.Duration) time.Duration {
	d := min(max(remaining, j.TTL/50), j.Poll)
	return d + rand.N(d/4+1)
}

// sleep waits for d, and returns false when ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool { return sleepUntil(ctx, d, nil) }

// sleepUntil is sleep that a hint ends early.
func sleepUntil(ctx context.Context, d time.Duration, hint <-chan struct{}) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-hint:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
