package lease_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// requestHandover makes every renewal request a handover to owner.
func (f *faultyStore) requestHandover(owner string) {
	f.configure(func() {
		f.onRenew = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			g, err := call(ctx)
			return g.WithWanted(owner), err
		}
	})
}

// assertHandover checks that err is a HandoverError for g with the given target, and not ErrLost.
func assertHandover(t testing.TB, err error, g lease.Grant, to string) {
	t.Helper()
	var h *lease.HandoverError
	if !errors.As(err, &h) || *h != (lease.HandoverError{Name: g.Name, Owner: g.Owner, Token: g.Token, To: to}) {
		t.Errorf("%v, want a handover of %+v to %q", err, g, to)
	}
	if errors.Is(err, lease.ErrLost) {
		t.Errorf("%v says that the lease is lost", err)
	}
}

// The handover is requested once, the job keeps the lease until it has finished, and the waiter then gets the lease
// without a gap.
func TestRun_HandsOver(t *testing.T) {
	for _, returns := range []struct {
		name string
		err  error
	}{{"nil", nil}, {"the end of its context", context.Canceled}, {"an error", errInjected}} {
		t.Run(returns.name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *faultyStore) {
				var rec eventRecorder
				var grant lease.Grant
				var requested, done, got time.Time
				nextGrant := make(chan lease.Grant, 1)
				job := lease.Job{Name: "x", Owner: "a", TTL: ttl, Events: rec.add}
				err := lease.Run(bg, s, job, func(ctx context.Context, g lease.Grant) error {
					grant = lease.Grant{Name: g.Name, Owner: g.Owner, Token: g.Token}
					go func() {
						g, err := s.Store.AcquireWait(bg, "x", "b", ttl)
						if err != nil {
							t.Error(err)
						}
						got = time.Now()
						nextGrant <- g
					}()
					time.Sleep(time.Minute)
					if ctx.Err() != nil || g.Wanted() != "" {
						t.Errorf("handover before any request: %v, %q", context.Cause(ctx), g.Wanted())
					}
					s.requestHandover("b")
					requested = time.Now()
					<-ctx.Done()
					if d := time.Since(requested); d > ttl/3 {
						t.Errorf("canceled %v after the request, want with the next renewal", d)
					}
					assertHandover(t, context.Cause(ctx), grant, "b")
					if g.Wanted() != "b" {
						t.Errorf("wanted by %q, want b", g.Wanted())
					}
					s.requestHandover("c") // a second request is ignored
					time.Sleep(5 * ttl)
					if err := g.Check(); err != nil {
						t.Errorf("while it finishes: %v", err)
					}
					assertHeld(t, s, "x")
					done = time.Now()
					return returns.err
				})
				switch returns.err {
				case context.Canceled:
					assertHandover(t, err, grant, "b")
					if !errors.Is(err, context.Canceled) {
						t.Errorf("%v, want also what the job returned", err)
					}
				default:
					if err != returns.err {
						t.Errorf("%v, want what the job returned", err)
					}
				}
				if g := <-nextGrant; g.Token <= grant.Token || !got.Equal(done) {
					t.Errorf("the next holder has token %d after %d, %v after the job had returned", g.Token, grant.Token, got.Sub(done))
				}
				assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldRenewed, lease.HoldHandover, lease.HoldRenewed, lease.HoldReleased)
				e, at := rec.first(t, lease.HoldHandover)
				assertHandover(t, e.Err, grant, "b")
				if e.Remaining != lease.Shorter(ttl)-defaultMargin || at.Before(requested) {
					t.Errorf("event %+v at %v", e, at)
				}
				n := 0
				for _, e := range rec.all {
					if e.Kind == lease.HoldHandover {
						n++
					}
				}
				if n != 1 {
					t.Errorf("%d handover events, want 1", n)
				}
			})
		})
	}
}

// After a handover, RunLoop waits for the lease again, regardless of what the job returned.
func TestRunLoop_ContinuesAfterAHandover(t *testing.T) {
	for _, returns := range []error{nil, context.Canceled, errInjected} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			ctx, cancel := context.WithCancel(bg)
			defer cancel()
			held := make(chan lease.Grant, 1)
			var last lease.Grant
			n := 0
			err := lease.RunLoop(ctx, s, lease.Job{Name: "x", Owner: "a", TTL: ttl}, func(ctx context.Context, g lease.Grant) error {
				n++
				if n == 2 {
					last = <-held
					if g.Token <= last.Token {
						t.Errorf("token %d after %d", g.Token, last.Token)
					}
					cancel()
					return ctx.Err()
				}
				go func() {
					g, err := s.Store.AcquireWait(bg, "x", "b", time.Minute)
					if err != nil {
						t.Error(err)
					}
					held <- g // the new holder never releases this grant, so it expires
				}()
				synctest.Wait()
				s.requestHandover("b")
				<-ctx.Done()
				s.clearFaults()
				return returns
			})
			if err != nil || n != 2 {
				t.Errorf("the job returned %v: %v after %d tenures", returns, err, n)
			}
			assertFree(t, s, "x")
		})
	}
}

// A loop returns nil if its context ends during a handover.
func TestRunLoop_EndsDuringAHandover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		s.requestHandover("b")
		err := lease.RunLoop(ctx, s, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, _ lease.Grant) error {
			<-ctx.Done()
			cancel()
			return context.Cause(ctx)
		})
		if err != nil {
			t.Errorf("%v, want nil", err)
		}
		assertFree(t, s, "x")
	})
}

// A handover does not shorten Job.AtLeast.
func TestRun_AtLeastOutlivesTheHandover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		start := time.Now()
		s.requestHandover("b")
		job := lease.Job{Name: "x", TTL: ttl, AtLeast: time.Minute}
		time.AfterFunc(time.Minute-1, func() { assertHeld(t, s, "x") })
		err := lease.Run(bg, s, job, func(ctx context.Context, _ lease.Grant) error {
			<-ctx.Done()
			return nil
		})
		if d := time.Since(start); err != nil || d != time.Minute {
			t.Errorf("%v after %v, want a release after a minute", err, d)
		}
		assertFree(t, s, "x")
	})
}

// A loss during a handover is reported as a loss.
func TestRun_LostWhileItHandsOver(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		var rec eventRecorder
		s.requestHandover("b")
		err := lease.Run(bg, s, lease.Job{Name: "x", TTL: ttl, Events: rec.add}, func(ctx context.Context, g lease.Grant) error {
			<-ctx.Done()
			if _, err := s.Break(bg, "x"); err != nil {
				t.Error(err)
			}
			time.Sleep(ttl)
			assertLost(t, g.Check(), lease.ReasonBroken)
			return context.Cause(ctx)
		})
		assertLost(t, err, lease.ReasonBroken)
		assertEventKinds(t, &rec, lease.HoldAcquired, lease.HoldRenewed, lease.HoldHandover, lease.HoldLost)
	})
}
