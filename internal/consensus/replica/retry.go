package replica

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// The pause before a retry doubles from minRetryPause to maxRetryPause. A change of the leader or the members ends it
// early.
const (
	minRetryPause = 10 * time.Millisecond
	maxRetryPause = 250 * time.Millisecond
	// pauseAfterChange is the first retry pause after the leader or the members have changed. It is short, because a
	// new leader starts serving a moment after it becomes known.
	pauseAfterChange = 2 * time.Millisecond
)

// AtLeader calls try with the leader's ID until try reports that it is done. The context passed to try ends when the
// leader changes. try must classify its errors as the methods of Peers do.
//
// If ctx ends first, AtLeader returns lease.ErrUnavailable, or lease.ErrUnknownOutcome if an attempt may have taken
// effect. The error includes the likely reason.
func (r *Replica) AtLeader(ctx context.Context, try func(ctx context.Context, id string) (done bool, err error)) error {
	kind := lease.ErrUnavailable
	ctxErr := r.retryUntilDone(ctx, func(l leaderState) string { return l.id }, func(ctx context.Context, id string) bool {
		done, err := try(ctx, id)
		if err == nil || errors.Is(err, lease.ErrUnknownOutcome) {
			kind = lease.ErrUnknownOutcome
		}
		return done
	})
	if ctxErr != nil {
		return fmt.Errorf("%w: %w", kind, ctxErr)
	}
	return nil
}

// retryUntilDone calls try with the server that choose returns, if any, until try is done or ctx ends.
func (r *Replica) retryUntilDone(ctx context.Context, choose func(leaderState) string, try func(ctx context.Context, id string) (done bool)) error {
	for length := minRetryPause; ctx.Err() == nil; {
		r.mu.Lock()
		change, leader := r.changed, r.leader
		r.mu.Unlock()
		if id := choose(leader); id != "" && tryWhileLeader(ctx, leader.ctx, id, try) {
			return nil
		}
		length = waitToRetry(ctx, change, length)
	}
	return fmt.Errorf("%w: %w", r.unavailableReason(), context.Cause(ctx))
}

// waitToRetry waits for length with jitter, or until change is closed or ctx ends. It returns the next pause.
func waitToRetry(ctx context.Context, change <-chan struct{}, length time.Duration) time.Duration {
	timer := time.NewTimer(time.Duration(float64(length) * (0.5 + rand.Float64())))
	defer timer.Stop()
	select {
	case <-timer.C:
		return min(2*length, maxRetryPause)
	case <-change:
		return pauseAfterChange
	case <-ctx.Done():
	}
	return length
}

// tryWhileLeader calls try with a context that ends when either ctx or leadership ends.
func tryWhileLeader(ctx, leadership context.Context, id string, try func(context.Context, string) bool) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(leadership, cancel)()
	return try(ctx, id)
}

// unavailableReason returns the likely reason why operations get no response.
func (r *Replica) unavailableReason() error {
	r.mu.Lock()
	leader := r.leader
	r.mu.Unlock()
	if leader.stalled {
		return errors.New("this node's disk is stalled")
	}
	if r.cfg.StartWait != nil {
		if err := r.cfg.StartWait(); err != nil {
			return err
		}
	}
	switch leader.id {
	case "":
		return errors.New("no leader is known")
	case r.cfg.Self:
		return errors.New("this node is the leader, but it has no confirmed majority or the call's deadline was too short")
	default:
		return errors.New("the leader did not respond in time")
	}
}
