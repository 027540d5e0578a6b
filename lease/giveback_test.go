package lease_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// G1: a release that nobody answered is carried out late, in the middle of the next tenure of a
// loop, whose owner is the same. That tenure must not believe in the same token.
func TestRunLoop_AfterAnUnansweredRelease(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		var late func()
		begun := time.Now()
		s.sets(func() {
			s.releases = func(ctx context.Context, call func(context.Context) error) error {
				if time.Since(begun) > ttl*15/100 { // between the two tenures
					return call(ctx)
				}
				late = func() { _ = call(bg) }
				return lease.ErrUnknownOutcome
			}
		})
		var first uint64
		ctx, cancel := context.WithCancel(bg)
		err := lease.RunLoop(ctx, s, lease.Job{Name: "x", TTL: ttl, ReleaseTimeout: ttl / 10}, func(_ context.Context, g lease.Grant) error {
			if first == 0 {
				first = g.Token
				return nil
			}
			late()
			isHeld(t, s, "x")
			if g.Token <= first {
				t.Errorf("token %d after %d whose release is still under way", g.Token, first)
			}
			cancel()
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// G1: the same of a grant that was given back because its acquire was cancelled, and of the next
// call, which is another owner.
func TestRun_AfterAnUnansweredGiveBack(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		job := lease.Job{Name: "x", Owner: "a", TTL: ttl}
		var late func()
		ctx, cancel := context.WithCancel(bg)
		s.sets(func() {
			s.acquires = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
				g, err := call(ctx)
				cancel()
				return g, err
			}
			s.releases = func(ctx context.Context, call func(context.Context) error) error {
				late = func() { _ = call(bg) }
				return lease.ErrUnknownOutcome
			}
		})
		if err := lease.Run(ctx, s, job, notCalled(t)); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		s.noCut()
		err := lease.Run(bg, s, job, func(context.Context, lease.Grant) error {
			late()
			isHeld(t, s, "x")
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
