package auth

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// The client may hold "billing", but not "audit". A wrapper that embeds jobs.Store hides Watch, so the runner polls.
func TestRules_ADeniedJobHidesNoPauseOfAnother(t *testing.T) {
	for _, polled := range []bool{false, true} {
		t.Run(fmt.Sprint("polled=", polled), func(t *testing.T) {
			withRulesCluster(t, []string{"a"}, func(t *testing.T, c *rulesCluster) {
				var store jobs.Store = c.clientNamed("billing", c.Leader())
				if polled {
					store = struct{ jobs.Store }{store}
				}
				var isRunning atomic.Bool
				runner := jobs.New(store, jobs.Config{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
				runner.Cron("audit/export", "@daily", func(context.Context, *jobs.Run) error { return nil })
				runner.Loop("billing/poller", func(ctx context.Context, _ *jobs.Run) error {
					isRunning.Store(true)
					defer isRunning.Store(false)
					<-ctx.Done()
					return nil
				})
				ctx, cancel := context.WithCancel(t.Context())
				var running sync.WaitGroup
				running.Go(func() { _ = runner.Run(ctx) })
				defer running.Wait()
				defer cancel()

				time.Sleep(10 * time.Second)
				if !isRunning.Load() {
					t.Fatal("the loop has not started")
				}
				if err := jobs.Pause(ctx, c.Leader(), "billing/poller", 0); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Minute)
				if isRunning.Load() {
					t.Error("the loop still runs two minutes after its pause")
				}
			})
		})
	}
}
