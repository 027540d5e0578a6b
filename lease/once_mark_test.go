package lease_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

func TestOnce_LostWhileWritingTheMark(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		frozen := putInterceptor{s, func(put func() error) error {
			defer s.clock.jump(2*ttl, 2*ttl)
			return put()
		}}
		if didRun, err := lease.Once(bg, frozen, lease.Job{Name: "x", TTL: ttl}, noon, failIfCalled(t)); didRun || !errors.Is(err, lease.ErrLost) {
			t.Errorf("%v, %v, want ErrLost", didRun, err)
		}
	})
}

func TestOnce_SlotRunsElsewhereWhileTheAcquireHangs(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		s.onAcquire = hangCall
		job, start := lease.Job{Name: "x", TTL: ttl, MaxWait: time.Second}, time.Now()
		time.AfterFunc(time.Millisecond, func() {
			_, _ = lease.Once(bg, s.Store, job, noon, func(context.Context, lease.Grant) error { return nil })
		})
		if _, err := lease.Once(bg, s, job, noon, failIfCalled(t)); err != nil || time.Since(start) > job.MaxWait {
			t.Errorf("%v after %v, want nil within %v", err, time.Since(start), job.MaxWait)
		}
		time.Sleep(time.Minute) // lets the background release finish
	})
}

// The store refuses to record the slot because the lease is lost, before a renewal has detected the loss. The slot
// still runs once the store recovers.
func TestRunSchedule_MarkIsRefused(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		recovered := time.Now().Add(3*time.Hour + time.Minute)
		refusing := putInterceptor{s, func(put func() error) error {
			if time.Now().Before(recovered) {
				return &lease.LostError{Name: "x", Reason: lease.ReasonGone}
			}
			return put()
		}}
		if got, want := runScheduleFor(t, refusing, lease.Daily(3, 0, time.UTC), day), []string{"Jan  1 03:00:00"}; !slices.Equal(got, want) {
			t.Errorf("ran %q, want %q", got, want)
		}
	})
}
