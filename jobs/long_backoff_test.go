package jobs_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

func TestCron_LongestBackoffDoesNotOverflow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		var attempts atomic.Int32
		r := jobs.New(store, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		r.Cron("job", "5 * * * *", func(context.Context, *jobs.Run) error {
			attempts.Add(1)
			return errors.New("broken")
		}, jobs.Options{Attempts: 3, Backoff: math.MaxInt64})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		if err := r.Run(ctx); err != nil || attempts.Load() != 1 {
			t.Errorf("%d attempts, and the error %v; want one attempt", attempts.Load(), err)
		}
	})
}
