package lease_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// loseFirstResponse makes s execute its first acquire, and fail it overrun after its context has ended. Every later
// acquire or release takes callTime.
func loseFirstResponse(s *faultyStore, overrun, callTime time.Duration) {
	var lost atomic.Bool
	s.onAcquire = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
		if lost.Swap(true) {
			time.Sleep(callTime)
			return call(ctx)
		}
		_, _ = call(ctx)
		defer time.Sleep(overrun)
		return hangCall(ctx, call)
	}
	s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
		time.Sleep(callTime)
		return call(ctx)
	}
}

// A command may exit as soon as Lock has failed. Unless the store is slow and the deadline has passed, the grant has
// ended by then.
func TestLock_ReleasesAnUnusedGrant(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		job               lease.Job
		overrun, callTime time.Duration
		canceled          bool
		wantReturn        time.Duration
		inBackground      bool
	}{
		"a distant store":                   {callTime: 100 * ms, wantReturn: 700 * ms},
		"a longer MaxWait":                  {job: lease.Job{MaxWait: time.Minute}, callTime: 100 * ms, wantReturn: 700 * ms},
		"a driver that overruns":            {overrun: time.Second, callTime: 100 * ms, wantReturn: 1700 * ms},
		"a driver that overruns MaxWait":    {job: lease.Job{MaxWait: 300 * ms}, overrun: time.Second, callTime: 100 * ms, wantReturn: 1500 * ms},
		"canceled before the deadline":      {canceled: true, callTime: time.Second, wantReturn: 2400 * ms},
		"NoWait":                            {job: lease.Job{NoWait: true}, callTime: time.Second, wantReturn: 2500 * ms},
		"NoWait, beyond its MaxWait":        {job: lease.Job{NoWait: true, MaxWait: time.Second}, callTime: time.Second, wantReturn: 2500 * ms},
		"a slow store":                      {callTime: time.Second, wantReturn: 750 * ms, inBackground: true},
		"a slow store and a longer MaxWait": {job: lease.Job{MaxWait: time.Minute}, callTime: time.Second, wantReturn: 750 * ms, inBackground: true},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				loseFirstResponse(s, c.overrun, c.callTime)
				ctx, cancel := context.WithTimeout(bg, 500*ms)
				defer cancel()
				if c.canceled {
					time.AfterFunc(400*ms, cancel)
				}
				began := time.Now()
				c.job.Name = "x"
				_, err := lease.Lock(ctx, polledStore{s}, c.job)
				if err == nil || !errors.Is(err, ctx.Err()) || errors.Is(err, lease.ErrHeld) {
					t.Errorf("error %v, want the context's", err)
				}
				if took := time.Since(began); took != c.wantReturn {
					t.Errorf("returned after %v, want %v", took, c.wantReturn)
				}
				if c.inBackground {
					assertHeld(t, s, "x")
					time.Sleep(2 * c.callTime)
				}
				assertFree(t, s, "x")
			})
		})
	}
}

// G1: the release of an unused grant, which goes on in the background, does not end the grant of the caller's next try.
func TestLock_UnusedGrantSparesTheNextCall(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		loseFirstResponse(s, 0, time.Second)
		job := lease.Job{Name: "x", Owner: "same"}
		ctx, cancel := context.WithTimeout(bg, 500*time.Millisecond)
		defer cancel()
		if _, err := lease.Lock(ctx, s, job); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("error %v, want the context's", err)
		}
		h, err := lease.Lock(bg, s.Store, job)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(lease.DefaultTTL)
		assertUnlocks(t, h)
	})
}

// A process whose loop or scheduled run has reached its deadline exits, and must leave the lease free for the others.
func TestStandby_ReleasesAnUnusedGrantBeforeItReturns(t *testing.T) {
	job := lease.Job{Name: "x"}
	for name, run := range map[string]func(context.Context, lease.Store){
		"RunLoop": func(ctx context.Context, s lease.Store) { _ = lease.RunLoop(ctx, s, job, failIfCalled(t)) },
		"Once":    func(ctx context.Context, s lease.Store) { _, _ = lease.Once(ctx, s, job, noon, failIfCalled(t)) },
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				loseFirstResponse(s, 0, time.Second)
				ctx, cancel := context.WithTimeout(bg, 500*time.Millisecond)
				defer cancel()
				run(ctx, s)
				assertFree(t, s, "x")
			})
		})
	}
}

// The deadline does not cut off the release of a grant that was used.
func TestRun_WaitsForItsReleasePastTheDeadline(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
			time.Sleep(time.Second)
			return call(ctx)
		}
		ctx, cancel := context.WithTimeout(bg, 500*time.Millisecond)
		defer cancel()
		_ = lease.Run(ctx, s, lease.Job{Name: "x"}, runUntilCanceled)
		assertFree(t, s, "x")
	})
}
