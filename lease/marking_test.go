package lease_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

func TestOnce_LostWhileTheAnswerToTheMarkIsUnderWay(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		frozen := marking{s, func(put func() error) error {
			defer s.clock.jumps(2*ttl, 2*ttl)
			return put()
		}}
		if did, err := lease.Once(bg, frozen, lease.Job{Name: "x", TTL: ttl}, noon, notCalled(t)); did || !errors.Is(err, lease.ErrLost) {
			t.Errorf("%v, %v, want that the lease was lost", did, err)
		}
	})
}

func TestOnce_BegunElsewhereWhileItsAcquireHangs(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		s.acquires = hangs
		job, begun := lease.Job{Name: "x", TTL: ttl, MaxWait: time.Second}, time.Now()
		time.AfterFunc(time.Millisecond, func() {
			_, _ = lease.Once(bg, s.Store, job, noon, func(context.Context, lease.Grant) error { return nil })
		})
		if _, err := lease.Once(bg, s, job, noon, notCalled(t)); err != nil || time.Since(begun) > job.MaxWait {
			t.Errorf("%v after %v, want nil within %v", err, time.Since(begun), job.MaxWait)
		}
		time.Sleep(time.Minute) // in which it tries to give something back
	})
}

// The store knows of the loss before a renewal tells the holder.
func TestRunSchedule_MarkIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		mended := time.Now().Add(3*time.Hour + time.Minute)
		refusing := marking{s, func(put func() error) error {
			if time.Now().Before(mended) {
				return &lease.LostError{Name: "x", Reason: lease.ReasonGone}
			}
			return put()
		}}
		if got, want := scheduled(t, refusing, lease.Daily(3, 0, time.UTC), day), []string{"Jan  1 03:00:00"}; !slices.Equal(got, want) {
			t.Errorf("ran %q, want %q", got, want)
		}
	})
}
