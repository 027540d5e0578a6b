package lease_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var accounts = []string{"account/1", "account/2", "account/3"}

func TestRunAll(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		other, err := s.Store.Acquire(bg, accounts[1], "other", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		var freed time.Time
		time.AfterFunc(10*time.Minute, func() {
			for _, name := range []string{accounts[0], accounts[2]} {
				isFree(t, s, name) // nothing is kept while one is missing
			}
			freed = time.Now()
			if err := s.Store.Release(bg, other); err != nil {
				t.Error(err)
			}
		})
		var told events
		err = lease.RunAll(bg, s, lease.Job{TTL: time.Minute, Poll: time.Hour, Events: told.add}, accounts, func(ctx context.Context, all []lease.Grant) error {
			if d := time.Since(freed); d > time.Second {
				t.Errorf("began %v after the last name was free", d)
			}
			time.Sleep(10 * time.Minute)
			for i, g := range all {
				if h := isHeld(t, s, accounts[i]); g.Name != accounts[i] || g.Check() != nil || h.Token != g.Token || h.Owner != all[0].Owner {
					t.Errorf("grant %+v, %v of a lease that is held as %+v", g, g.Check(), h)
				}
			}
			return ctx.Err()
		})
		if err != nil {
			t.Error(err)
		}
		for _, name := range accounts {
			isFree(t, s, name)
		}
		wantKinds(t, &told, lease.HoldWaiting, lease.HoldAcquired, lease.HoldRenewed, lease.HoldReleased)
	})
}

// watched counts the watches that are open.
type watched struct {
	*faulty
	open, most atomic.Int32
}

func (w *watched) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	defer w.open.Add(-1)
	w.most.Store(max(w.most.Load(), w.open.Add(1)))
	return w.faulty.Watch(ctx, prefix, after, fn)
}

// A member carries out a few hundred watches: a call that waits for many names takes one, on the
// name that is in its way.
func TestRunAll_WaitsWithOneWatch(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		w, began := &watched{faulty: s}, time.Now()
		for i, name := range []string{accounts[1], accounts[0], accounts[2]} {
			other, err := s.Store.Acquire(bg, name, "other", time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(time.Duration(i+1)*time.Minute, func() {
				if err := s.Store.Release(bg, other); err != nil {
					t.Error(err)
				}
			})
		}
		err := lease.RunAll(bg, w, lease.Job{TTL: time.Hour, Poll: time.Hour}, accounts, func(context.Context, []lease.Grant) error {
			if d := time.Since(began) - 3*time.Minute; d > time.Second {
				t.Errorf("began %v after the last name was free", d)
			}
			return nil
		})
		if err != nil || w.most.Load() != 1 || w.open.Load() != 0 {
			t.Errorf("%v after %d watches at a time, of which %d are still open; want 1 and none", err, w.most.Load(), w.open.Load())
		}
	})
}

func TestRunAll_EndsWhenAnyIsLost(t *testing.T) {
	for i, name := range accounts {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, s *faulty) {
				time.AfterFunc(time.Minute, func() {
					if _, err := s.Break(bg, name); err != nil {
						t.Error(err)
					}
				})
				err := lease.RunAll(bg, s, lease.Job{TTL: ttl}, accounts, func(ctx context.Context, all []lease.Grant) error {
					<-ctx.Done()
					if l := lostBecause(t, context.Cause(ctx), lease.ReasonBroken); l.Name != name {
						t.Errorf("lost %q, want %q", l.Name, name)
					}
					for j, g := range all {
						if (g.Check() == nil) != (j != i) {
							t.Errorf("%s: %v", g.Name, g.Check())
						}
					}
					return ctx.Err()
				})
				if l := lostBecause(t, err, lease.ReasonBroken); l.Name != name {
					t.Errorf("lost %q, want %q", l.Name, name)
				}
				for _, name := range accounts {
					isFree(t, s, name)
				}
			})
		})
	}
}

// Five want two neighbouring forks each, as fast as they can: none waits for ever.
func TestRunAll_NoDeadlock(t *testing.T) { // G1
	inBubble(t, func(t *testing.T, s *faulty) {
		const seats, meals = 5, 20
		var forks [seats]atomic.Int32
		var all sync.WaitGroup
		for i := range seats {
			all.Go(func() {
				left, right := i, (i+1)%seats
				names := []string{fmt.Sprint("fork/", left), fmt.Sprint("fork/", right)}
				for range meals {
					err := lease.RunAll(bg, s.beside(), lease.Job{TTL: ttl}, names, func(context.Context, []lease.Grant) error {
						if forks[left].Add(1) != 1 || forks[right].Add(1) != 1 {
							t.Error("two have one fork")
						}
						time.Sleep(time.Second)
						forks[left].Add(-1)
						forks[right].Add(-1)
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
	})
}

// What may have been granted to a call that gave up is released (rule 18).
func TestRunAll_GivesBackAfterALostAnswer(t *testing.T) {
	inBubble(t, func(t *testing.T, s *faulty) {
		ctx, cancel := context.WithCancel(bg)
		s.acquires = func(ctx context.Context, call func(context.Context) (lease.Grant, error)) (lease.Grant, error) {
			s.sets(func() { s.acquires = nil })
			_, _ = call(ctx)
			cancel()
			return lease.Grant{}, lease.ErrUnknownOutcome
		}
		err := lease.RunAll(ctx, s, lease.Job{TTL: time.Hour}, accounts, func(context.Context, []lease.Grant) error {
			t.Error("began")
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%v, want the end of ctx", err)
		}
		synctest.Wait()
		for _, name := range accounts {
			isFree(t, s, name)
		}
	})
}

func TestRunAll_DisabledAndInvalid(t *testing.T) { // G8
	inBubble(t, func(t *testing.T, s *faulty) {
		tries := 0
		job := lease.Job{Disabled: true, Retry: func(error) time.Duration { return time.Second }}
		err := lease.RunAll(bg, nil, job, accounts, func(_ context.Context, all []lease.Grant) error {
			if len(all) != 3 || all[2].Name != accounts[2] || all[2].Check() != nil {
				t.Errorf("grants %+v", all)
			}
			if tries++; tries < 3 {
				return errCable
			}
			return nil
		})
		if err != nil || tries != 3 {
			t.Errorf("disabled: %v after %d tries", err, tries)
		}
		job = lease.Job{}
		never := func(context.Context, []lease.Grant) error { t.Error("began"); return nil }
		for _, err := range []error{
			lease.RunAll(bg, s, job, nil, never),
			lease.RunAll(bg, s, job, []string{"a", "a"}, never),
			lease.RunAll(bg, s, job, make([]string, lease.MaxNames+1), never),
			lease.RunAll(bg, polled{s}, job, accounts, never),
			lease.RunAll(bg, s, lease.Job{Name: "x"}, accounts, never),
			lease.RunAll(bg, s, lease.Job{Owner: "x"}, accounts, never),
			lease.RunAll(bg, s, lease.Job{Slots: 1}, accounts, never),
			lease.RunAll(bg, s, lease.Job{TTL: time.Hour * 1e5}, accounts, never),
		} {
			if !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("%v, want lease.ErrInvalid", err)
			}
		}
	})
}
