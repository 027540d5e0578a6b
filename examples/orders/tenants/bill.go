package main

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

// The mark in each order makes a repeated run harmless. A unique key on run.ScheduledAt would not be
// enough: tenants with the same schedule would share the key, and even with the tenant in the key, a
// backfill after a change of schedule bills the same orders under new scheduled times.

// bill writes one invoice for the tenant's unbilled orders with start <= created < end.
func bill(ctx context.Context, db *sql.DB, tenant string, start, end time.Time) error {
	_, err := db.ExecContext(ctx, `
		WITH marked AS (
			UPDATE orders SET billed_for = $3
			WHERE tenant = $1 AND created >= $2 AND created < $3
				AND billed_for IS NULL
			RETURNING amount
		)
		INSERT INTO invoices (tenant, period_end, total)
		SELECT $1, $3, sum(amount) FROM marked HAVING count(*) > 0`,
		tenant, start, end)
	return err
}

const settle = 5 * time.Minute // for orders that commit late

var options = jobs.Options{
	EveryTime: true, CatchUp: 72 * time.Hour,
	Attempts: 10, Backoff: time.Minute, MaxBackoff: 15 * time.Minute,
	Timeout: time.Hour, Restartable: true,
	Jitter: 10 * time.Minute, // spreads the jobs that have the same schedule
}

// billTenant bills the period of a run, so a tenant can change its schedule without a gap in its
// invoices. It also bills any earlier orders since the tenant's last invoice. A tenant has such
// orders if it joins or returns during an outage, because it then gets its job late.
func billTenant(ctx context.Context, db *sql.DB, run *jobs.Run) error {
	tenant := strings.TrimPrefix(run.Name, prefix)
	start, end := run.PeriodStart.Add(-settle), run.ScheduledAt.Add(-settle)
	const query = "SELECT max(period_end) FROM invoices WHERE tenant = $1"
	var last sql.NullTime // the zero time if the tenant has no invoice yet
	if err := db.QueryRowContext(ctx, query, tenant).Scan(&last); err != nil {
		return err
	}
	if last.Time.Before(start) {
		start = last.Time
	}
	return bill(ctx, db, tenant, start, end)
}
