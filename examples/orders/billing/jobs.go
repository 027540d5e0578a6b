package main

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

func (s *service) addJobs(r *jobs.Runner) {
	r.Cron("billing/invoices", "0 3 * * *", s.bill, jobs.Options{
		EveryTime: true,
		CatchUp:   72 * time.Hour,

		Attempts: 10, Backoff: time.Minute, MaxBackoff: 15 * time.Minute,
		Timeout: time.Hour, Restartable: true,
	})
	r.Cron("billing/cleanup", "0 4 * * *", s.cleanUp, jobs.Options{Timeout: 10 * time.Minute})
}

// cleanUp deletes the invoices that need not be kept any longer.
func (s *service) cleanUp(ctx context.Context, _ *jobs.Run) error {
	_, err := s.db.ExecContext(ctx, "DELETE FROM invoices WHERE period_end < now() - interval '10 years'")
	return err
}

// bill marks the orders in the statement that bills them, so a repeated run bills nothing twice.
func (s *service) bill(ctx context.Context, run *jobs.Run) error {
	const settle = 5 * time.Minute // for orders that have not committed yet
	start, end := run.PeriodStart.Add(-settle), run.ScheduledAt.Add(-settle)
	_, err := s.db.ExecContext(ctx, `
		WITH marked AS (
			UPDATE orders SET billed_for = $2
			WHERE created >= $1 AND created < $2 AND billed_for IS NULL
			RETURNING amount
		)
		INSERT INTO invoices (period_end, total)
		SELECT $2, sum(amount) FROM marked HAVING count(*) > 0`, start, end)
	return err
}
