package lease_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// drainingStore is a store that lets jobs stop before it closes.
type drainingStore struct {
	*faultyStore
	drain      context.Context
	startDrain context.CancelCauseFunc

	jobsMu  sync.Mutex
	closing bool
	jobs    sync.WaitGroup
}

var errDisk = errors.New("disk failed")

func newDrainingStore(s *faultyStore) *drainingStore {
	d := &drainingStore{faultyStore: s}
	d.drain, d.startDrain = context.WithCancelCause(bg)
	return d
}

func (d *drainingStore) Hold() (context.Context, func()) {
	d.jobsMu.Lock()
	defer d.jobsMu.Unlock()
	if d.closing {
		return d.drain, func() {}
	}
	d.jobs.Add(1)
	return d.drain, d.jobs.Done
}

// drainAndClose closes the store after its jobs have returned, as a Node does.
func (d *drainingStore) drainAndClose() {
	d.jobsMu.Lock()
	d.closing = true
	d.startDrain(errDisk)
	d.jobsMu.Unlock()
	d.jobs.Wait()
	d.Close()
}

func TestRun_StoreDrains(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		d := newDrainingStore(s)
		err := lease.Run(bg, d, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, g lease.Grant) error {
			time.Sleep(time.Second)
			go d.drainAndClose()
			<-ctx.Done()
			if cause := context.Cause(ctx); !errors.Is(cause, lease.ErrClosed) || !errors.Is(cause, errDisk) || errors.Is(cause, lease.ErrLost) {
				t.Errorf("cause %v, want ErrClosed with its reason, and not ErrLost", cause)
			}
			for range 5 { // the job stops slowly and keeps the lease meanwhile
				time.Sleep(ttl)
				if err := g.Check(); err != nil {
					t.Error(err)
				}
				assertHeld(t, s, "x")
			}
			return ctx.Err()
		})
		if !errors.Is(err, lease.ErrClosed) {
			t.Errorf("%v, want ErrClosed", err)
		}
		if n := s.callCount("release"); n != 1 {
			t.Errorf("%d releases, want one before the store was closed", n)
		}
		d.jobs.Wait()
	})
}

func TestRun_StoreDrainsWhileWaiting(t *testing.T) {
	for _, before := range []time.Duration{0, time.Second} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			d := newDrainingStore(s)
			acquireAsOtherOwner(t, s, time.Hour)
			if before == 0 {
				d.drainAndClose()
			} else {
				time.AfterFunc(before, d.drainAndClose)
			}
			start := time.Now()
			for _, run := range []func() error{
				func() error { return lease.Run(bg, d, lease.Job{Name: "x", TTL: ttl}, failIfCalled(t)) },
				func() error { return lease.RunLoop(bg, d, lease.Job{Name: "x", TTL: ttl}, failIfCalled(t)) },
			} {
				if err := run(); !errors.Is(err, lease.ErrClosed) {
					t.Errorf("%v, want ErrClosed", err)
				}
			}
			if got := time.Since(start); got != before {
				t.Errorf("returned after %v, want %v", got, before)
			}
			d.jobs.Wait()
		})
	}
}

// The loop ends with ErrClosed when the store closes, even if the canceled job returns nil.
func TestRunLoop_StoreDrains(t *testing.T) {
	for _, returns := range []error{nil, context.Canceled, errInjected} {
		inVirtualTime(t, func(t *testing.T, s *faultyStore) {
			d := newDrainingStore(s)
			time.AfterFunc(time.Minute, d.drainAndClose)
			start := time.Now()
			err := lease.RunLoop(bg, d, lease.Job{Name: "x", TTL: ttl}, func(ctx context.Context, _ lease.Grant) error {
				<-ctx.Done()
				return returns
			})
			want := lease.ErrClosed
			if returns == errInjected {
				want = errInjected
			}
			if !errors.Is(err, want) {
				t.Errorf("job returned %v: %v, want %v", returns, err, want)
			}
			if d := time.Since(start); d != time.Minute {
				t.Errorf("returned after %v, want when the store closed", d)
			}
		})
	}
}

func TestRunLoop_ContinuesAfterALoss(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		var rec eventRecorder
		var last uint64
		n := 0
		job := lease.Job{Name: "x", Owner: "a", TTL: ttl, Events: rec.add}
		err := lease.RunLoop(ctx, s, job, func(ctx context.Context, g lease.Grant) error {
			if g.Token <= last {
				t.Errorf("token %d after %d (G2)", g.Token, last)
			}
			last = g.Token
			n++
			switch n {
			case 1:
				if _, err := s.Break(bg, "x"); err != nil {
					t.Error(err)
				}
				<-ctx.Done()
				return errInjected
			case 2:
				s.disconnect()
				time.AfterFunc(time.Minute, s.clearFaults)
				<-ctx.Done()
				return nil
			case 3:
				return nil // the loop continues
			}
			cancel()
			return ctx.Err()
		})
		if err != nil || n != 4 {
			t.Errorf("%v after %d tenures", err, n)
		}
		assertFree(t, s, "x")
	})
}

// Rule 11: the store can still have a grant that the holder considers lost. The next tenure must not reuse it.
func TestRunLoop_NeverReusesALostToken(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		var tokens []uint64
		job := lease.Job{Name: "x", Owner: "a", TTL: ttl, ReleaseTimeout: time.Second}
		err := lease.RunLoop(ctx, s, job, func(ctx context.Context, g lease.Grant) error {
			tokens = append(tokens, g.Token)
			if len(tokens) > 1 {
				cancel()
				return nil
			}
			s.clock.jump(ttl, 0) // the grant expires only on the holder's clock
			s.onRelease = func(ctx context.Context, call func(context.Context) error) error {
				s.onRelease = nil
				return lease.ErrUnavailable
			}
			<-ctx.Done()
			return nil
		})
		if err != nil {
			t.Error(err)
		}
		if len(tokens) != 2 || tokens[1] <= tokens[0] {
			t.Errorf("tokens %v, want a larger one after the loss", tokens)
		}
	})
}

func TestRunLoop_ReturnsTheErrorOfTheJob(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		n := 0
		err := lease.RunLoop(bg, s, lease.Job{Name: "x", TTL: ttl}, func(context.Context, lease.Grant) error {
			n++
			if n == 3 {
				return fmt.Errorf("third time: %w", errInjected)
			}
			return nil
		})
		if !errors.Is(err, errInjected) || n != 3 {
			t.Errorf("%v after %d tenures", err, n)
		}

		ctx, cancel := context.WithCancel(bg)
		err = lease.RunLoop(ctx, s, lease.Job{Name: "x", TTL: ttl}, func(context.Context, lease.Grant) error {
			cancel()
			return errInjected
		})
		if !errors.Is(err, errInjected) {
			t.Errorf("%v, want the job's last error", err)
		}

		acquireAsOtherOwner(t, s, time.Hour)
		err = lease.RunLoop(bg, s, lease.Job{Name: "x", TTL: ttl, NoWait: true}, failIfCalled(t))
		if !errors.Is(err, lease.ErrHeld) {
			t.Errorf("%v, want the refusal", err)
		}
	})
}

// A job that returns quickly gives other replicas a turn.
func TestRunLoop_Pauses(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithTimeout(bg, 5*time.Minute)
		defer cancel()
		var turns [2]int
		var all sync.WaitGroup
		for i := range turns {
			all.Go(func() {
				err := lease.RunLoop(ctx, polledStore{s}, lease.Job{Name: "x", TTL: ttl, Pause: 5 * time.Second}, func(context.Context, lease.Grant) error {
					turns[i]++
					time.Sleep(2 * time.Second)
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if turns[0] < 10 || turns[1] < 10 {
			t.Errorf("turns %v of two loops", turns)
		}
	})
}

// Tokens restart when a cluster is rebuilt. The loop reports this and continues, without wasting a token.
func TestRunLoop_StoreWasRebuilt(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *faultyStore) {
		withStore(t, func(t *testing.T, rebuilt *faultyStore) {
			ctx, cancel := context.WithTimeout(bg, time.Minute)
			defer cancel()
			for range 9 {
				assertFree(t, s, "x") // each check acquires the lease, which advances the token
			}
			var rec eventRecorder
			var tokens []uint64
			err := lease.RunLoop(ctx, s, lease.Job{Name: "x", TTL: ttl, Events: rec.add}, func(_ context.Context, g lease.Grant) error {
				tokens = append(tokens, g.Token)
				switch len(tokens) {
				case 1:
					s.Store = rebuilt.Store
				case 3:
					cancel()
				}
				return nil
			})
			if err != nil || !slices.Equal(tokens, []uint64{10, 1, 2}) {
				t.Errorf("%v, tokens %v, want 10, 1 and 2", err, tokens)
			}
			var warned []uint64
			for _, e := range rec.all {
				if e.Kind == lease.HoldAcquired && e.Err != nil {
					warned = append(warned, e.Grant.Token)
				}
			}
			if !slices.Equal(warned, []uint64{1}) {
				t.Errorf("lower tokens reported: %v, want only 1", warned)
			}
		})
	})
}
