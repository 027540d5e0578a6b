package jobs_test

// This file compiles the code of the package overview that no other test has.

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

func _(r *jobs.Runner, copyOrders func(ctx context.Context, start, end time.Time) error) {
	const settle = 5 * time.Minute // for orders that commit late
	archive := func(ctx context.Context, run *jobs.Run) error {
		start, end := run.PeriodStart.Add(-settle), run.ScheduledAt.Add(-settle)
		return copyOrders(ctx, start, end) // replaces a copy that has the same order ID
	}
	r.Cron("billing/archive", "0 3 * * *", archive, jobs.Options{
		EveryTime: true,
		CatchUp:   72 * time.Hour, // how late a run may still start

		Attempts: 10, Backoff: time.Minute, MaxBackoff: 15 * time.Minute,
		Timeout: time.Hour, Restartable: true,
	})
}

func _(r *jobs.Runner, sendReport func(context.Context, *jobs.Run) error) {
	r.Cron("billing/report", "30 2 * * *", sendReport, jobs.Options{Restartable: true})
}
