package leasetest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// CutOff tests that a job loses its lease on time when it cannot reach the store, as in a network
// partition. It runs a job with a TTL of 2 s on s, and calls cut once the job holds the lease.
// cut must make all calls to s fail or hang until CutOff returns.
//
// CutOff checks that the job's context is canceled with [lease.ReasonExpired], and that the
// remaining time in its [lease.HoldJeopardy] events never increases.
func CutOff(t testing.TB, s lease.Store, cut func(lease.Grant)) {
	t.Helper()
	const ttl, margin = 2 * time.Second, time.Second / 2
	var events []lease.HoldEvent
	job := lease.Job{
		Name: "cut off", TTL: ttl, Margin: margin, ReleaseTimeout: 100 * time.Millisecond,
		Events: func(e lease.HoldEvent) { events = append(events, e) },
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var cause error
	err := lease.Run(ctx, s, job, func(ctx context.Context, g lease.Grant) error {
		cut(g)
		<-ctx.Done()
		cause = context.Cause(ctx)
		return g.Check()
	})
	for what, err := range map[string]error{"context's cause": cause, "error": err} {
		var lost *lease.LostError
		if !errors.As(err, &lost) || lost.Reason != lease.ReasonExpired {
			t.Errorf("the %s is %v, want a *lease.LostError with ReasonExpired", what, err)
		}
	}
	var last lease.Grant
	left := ttl
	for _, e := range events {
		switch e.Kind {
		case lease.HoldAcquired, lease.HoldRenewed:
			last, left = e.Grant, ttl-margin
		case lease.HoldJeopardy:
			if e.Remaining <= 0 || e.Remaining > left {
				t.Errorf("HoldJeopardy has Remaining %v, want more than 0 and at most %v: a failed renewal must not move the deadline", e.Remaining, left)
			}
			left = e.Remaining
		}
	}
	if last.Remaining() > 0 {
		t.Errorf("the job lost its lease %v before the deadline", last.Remaining())
	}
}
