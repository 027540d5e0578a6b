package jobs_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// pausingClock is a holder's clock that can advance while no timer fires, as in a process that has just resumed.
type pausingClock struct{ paused atomic.Int64 }

func (c *pausingClock) Now() clock.Reading {
	now := time.Duration(time.Now().UnixNano() + c.paused.Load())
	return clock.Reading{Boot: now, Wall: now}
}

// G4: the first call of Err after a pause reports the loss of the lease.
func TestRun_ErrChecksTheDeadline(t *testing.T) {
	type function = func(context.Context, *jobs.Run) error
	for name, register := range map[string]func(*jobs.Runner, function){
		"loop":    func(r *jobs.Runner, f function) { r.Loop("a", f) },
		"shards":  func(r *jobs.Runner, f function) { r.Shards("a", 1, f) },
		"startup": func(r *jobs.Runner, f function) { r.Startup("a", "1", f) },
		"cron":    func(r *jobs.Runner, f function) { r.Cron("a", "@every 1m", f, jobs.Options{Timeout: time.Hour}) },
		"in middleware": func(r *jobs.Runner, f function) {
			r.Use(func(ctx context.Context, run *jobs.Run, _ function) error { return f(ctx, run) })
			r.Loop("a", runUntilCanceled)
		},
		"after middleware that derives a context": func(r *jobs.Runner, f function) {
			r.Use(func(ctx context.Context, run *jobs.Run, next function) error {
				ctx, cancel := context.WithCancel(ctx)
				defer cancel()
				return next(ctx, run)
			})
			r.Loop("a", f)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var holder pausingClock
				store, err := memstore.Open(memstore.Config{Holder: &holder})
				if err != nil {
					t.Fatal(err)
				}
				defer store.Close()
				outer, stop := context.WithTimeout(t.Context(), time.Hour)
				defer stop()
				r, called := jobs.New(store, jobs.Config{Logger: slog.New(slog.DiscardHandler)}), false
				register(r, func(ctx context.Context, run *jobs.Run) error {
					defer stop()
					called = true
					synctest.Wait() // no other goroutine is about to check the grant
					holder.paused.Add(int64(run.Grant.TTL))
					if err := ctx.Err(); err == nil || !errors.Is(context.Cause(ctx), lease.ErrLost) {
						t.Errorf("Err after the pause is %v with the cause %v, want a lost lease", err, context.Cause(ctx))
					}
					return nil
				})
				_ = r.Run(outer)
				if !called {
					t.Error("the function was not called")
				}
			})
		})
	}
}
