package replica

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// An attempt is repeated after these pauses, or as soon as leader or members
// change.
const (
	firstPause = 10 * time.Millisecond
	lastPause  = 250 * time.Millisecond
	// changePause follows a change, because a new leader serves a moment after it is known.
	changePause = 2 * time.Millisecond
)

// AtLeader calls try with the id of the leader until it is done. Its context ends
// when another server leads, and its errors are those of Peers. When ctx ends first, the error is
// lease.ErrUnavailable, or lease.ErrUnknownOutcome after an attempt that may have done something,
// and says in a few words why there is no answer.
func (r *Replica) AtLeader(ctx context.Context, try func(ctx context.Context, id string) (done bool, err error)) error {
	kind := lease.ErrUnavailable
	gaveUp := r.repeat(ctx, func(l leader) string { return l.id }, func(ctx context.Context, id string) bool {
		done, err := try(ctx, id)
		if err == nil || errors.Is(err, lease.ErrUnknownOutcome) {
			kind = lease.ErrUnknownOutcome
		}
		return done
	})
	if gaveUp != nil {
		return fmt.Errorf("%w: %w", kind, gaveUp)
	}
	return nil
}

// repeat calls try with the server that choose returns, if any.
func (r *Replica) repeat(ctx context.Context, choose func(leader) string, try func(ctx context.Context, id string) (done bool)) error {
	for length := firstPause; ctx.Err() == nil; {
		r.mu.Lock()
		change, now := r.changed, r.leader
		r.mu.Unlock()
		if id := choose(now); id != "" && attempt(ctx, now.ctx, id, try) {
			return nil
		}
		length = pause(ctx, change, length)
	}
	return fmt.Errorf("%s: %w", r.trouble(), context.Cause(ctx))
}

// pause waits for about so long, for change or for ctx, and returns the length of the next pause.
func pause(ctx context.Context, change <-chan struct{}, length time.Duration) time.Duration {
	again := time.NewTimer(time.Duration(float64(length) * (0.5 + rand.Float64())))
	defer again.Stop()
	select {
	case <-again.C:
		return min(2*length, lastPause)
	case <-change:
		return changePause
	case <-ctx.Done():
	}
	return length
}

func attempt(ctx, reign context.Context, id string, try func(context.Context, string) bool) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(reign, cancel)()
	return try(ctx, id)
}

// trouble says why operations may go unanswered.
func (r *Replica) trouble() string {
	switch id := r.Leader(); id {
	case "":
		return "no leader is known"
	case r.cfg.Self:
		return "this node is the leader, but it has no confirmed majority or the call's deadline was too short"
	default:
		return "the leader did not respond in time"
	}
}
