// Package holder holds leases for tests in real time, and distinguishes the two ways to lose one. On a busy machine,
// correct code can renew too late, so a test reports that as a missed limit. Any other loss is a fault of the store.
package holder

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/raftlease/raftlease/lease"
)

// ErrLate marks the loss of a lease whose deadline had passed on the holder's own clock.
var ErrLate = errors.New("the renewal was late")

// Hold acquires the lease of job, calls onAcquired, and renews the lease until ctx ends. It replaces job.Events.
//
// Hold returns nil if the store accepted the grant until the end. Otherwise it returns the cause, which matches
// [ErrLate] only if the holder's deadline had passed. The reason that the store gives does not count, because a store
// that lets a lease expire early also reports it as expired.
func Hold(ctx context.Context, store lease.Store, job lease.Job, onAcquired func()) error {
	var loss atomic.Pointer[error]
	job.Events = func(e lease.HoldEvent) {
		if e.Kind == lease.HoldLost {
			err := ExplainLoss(e.Grant, e.Err)
			loss.CompareAndSwap(nil, &err)
		}
	}
	var lastErr error
	err := lease.Run(ctx, store, job, func(ctx context.Context, g lease.Grant) error {
		onAcquired()
		<-ctx.Done()
		if g.Check() == nil {
			lastErr = confirmGrant(context.WithoutCancel(ctx), store, g)
		}
		return nil
	})
	switch {
	case loss.Load() != nil:
		return *loss.Load()
	case ctx.Err() == nil:
		return fmt.Errorf("hold lease %q: the job has ended without a loss: %w", job.Name, err)
	}
	return lastErr
}

// confirmGrant finds a loss since the last renewal, which a release does not report. It ignores an unavailable store.
func confirmGrant(ctx context.Context, store lease.Store, g lease.Grant) error {
	ctx, cancel := context.WithTimeout(ctx, g.Remaining())
	defer cancel()
	if _, err := store.Renew(ctx, g, g.TTL); errors.Is(err, lease.ErrLost) {
		return ExplainLoss(g, err)
	}
	return nil
}

// ExplainLoss wraps err, which has just reported the loss of a lease. The result matches [ErrLate] if the deadline of
// latest, the holder's most recent grant, has passed.
func ExplainLoss(latest lease.Grant, err error) error {
	if left := latest.Remaining(); left > 0 {
		return fmt.Errorf("a live lease was lost %v before its deadline: %w", left, err)
	}
	return fmt.Errorf("%w: %w", ErrLate, err)
}
