package jobs

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestGate_PostponedCallersLeavePermitsToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(4)
		g.postponed = newGate(2)
		var inside atomic.Int64
		proceed := make(chan struct{})
		enter := func(ctx context.Context, since time.Time) {
			if leave := g.enter(ctx, since, nil); leave != nil {
				inside.Add(1)
				<-proceed
				inside.Add(-1)
				leave()
				leave() // must not free a second permit
			}
		}
		wantInside := func(what string, want int64) {
			t.Helper()
			synctest.Wait()
			if got := inside.Load(); got != want {
				t.Errorf("%s: %d callers have a permit, want %d", what, got, want)
			}
		}
		for range 3 {
			go enter(t.Context(), behindStarts())
		}
		wantInside("three postponed callers", 2)
		for range 3 {
			go enter(t.Context(), time.Now())
		}
		wantInside("and three others", 4)
		close(proceed)
		wantInside("after all have left", 0)

		// A postponed caller that gives up while it waits for the gate itself returns its other permit.
		proceed = make(chan struct{})
		for range 4 {
			go enter(t.Context(), time.Now())
		}
		wantInside("four callers", 4)
		ctx, cancel := context.WithCancel(t.Context())
		go enter(ctx, behindStarts())
		wantInside("and a postponed one", 4)
		cancel()
		synctest.Wait()
		close(proceed)
		wantInside("at the end", 0)
		if g.free != 4 || g.postponed.free != 2 {
			t.Errorf("%d and %d permits are free, want 4 and 2", g.free, g.postponed.free)
		}
	})
}
