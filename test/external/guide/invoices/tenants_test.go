package invoices

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

const prefix = "billing/invoices/"

// readSchedules returns the cron expression of each job that should exist, by name.
func readSchedules(ctx context.Context, db *sql.DB) (map[string]string, error) {
	rows, err := db.QueryContext(ctx, `
		SELECT name, schedule FROM tenants
		WHERE active
			OR name IN (SELECT tenant FROM orders WHERE billed_for IS NULL)`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	schedules := map[string]string{}
	for rows.Next() {
		var tenant, expression string
		if err := rows.Scan(&tenant, &expression); err != nil {
			return nil, err
		}
		schedules[prefix+tenant] = expression
	}
	return schedules, rows.Err()
}

// newUpdate returns the function that makes r follow the table of tenants.
func newUpdate(r *jobs.Runner, store jobs.Store, db *sql.DB) func(context.Context) error {
	invoice := func(ctx context.Context, run *jobs.Run) error {
		tenant := strings.TrimPrefix(run.Name, prefix)
		start, end := run.PeriodStart.Add(-margin), run.ScheduledAt.Add(-margin)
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
	var known map[string]string // the expression of each job that may exist, by name
	update := func(ctx context.Context) error {
		// Without a deadline, the calls to a node that has no majority would block.
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()

		// The first call finds the tenants that have gone while no replica ran.
		if known == nil {
			stored, err := jobs.List(ctx, store, prefix)
			if err != nil {
				return err
			}
			known = map[string]string{}
			for _, job := range stored {
				known[job.Name] = ""
			}
		}

		// Add the new tenants, and change the schedules that differ.
		wanted, err := readSchedules(ctx, db)
		if err != nil {
			return err
		}
		var errs []error
		for name, expression := range wanted {
			if expression != "" && known[name] == expression { // SetCron rejects ""
				continue
			}
			if err := r.SetCron(name, expression, invoice, options); err != nil {
				errs = append(errs, err) // a bad expression must not stop the others
				continue
			}
			known[name] = expression
		}

		// Remove the jobs of the tenants that are gone.
		for name := range known {
			if _, ok := wanted[name]; ok {
				continue
			}
			known[name] = ""
			if err := r.Remove(ctx, name); err != nil {
				return errors.Join(append(errs, err)...) // the next call tries again
			}
			delete(known, name)
		}
		return errors.Join(errs...)
	}
	return update
}

func serveTenants(ctx context.Context, r *jobs.Runner, store jobs.Store, db *sql.DB) error {
	update := newUpdate(r, store, db)
	ctx, stop := context.WithCancel(ctx)
	var updates sync.WaitGroup
	updates.Go(func() {
		for ctx.Err() == nil {
			if err := update(ctx); err != nil && ctx.Err() == nil {
				slog.Error("update the tenants' jobs", "error", err)
			}
			select {
			case <-time.After(time.Minute):
			case <-ctx.Done():
			}
		}
	})
	err := r.Run(ctx)
	stop()
	updates.Wait()
	return err
}

func (s *shop) setTenant(name, schedule string, active bool) {
	s.t.Helper()
	s.exec("INSERT INTO tenants VALUES ($1, $2, $3) ON CONFLICT (name) DO UPDATE SET schedule = $2, active = $3", name, schedule, active)
}

// The tenant leaves in the middle of a period, and the fault strikes the run that bills its last orders.
func TestTenants_OneThatLeavesIsBilledToTheEnd(t *testing.T) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(t *testing.T, s *shop) {
				s.setTenant("acme", "@hourly", true)
				s.addOrders("acme", 0, 2*time.Hour)
				s.start(2, serveTenants)
				sleepUntil(105 * time.Minute)
				s.setTenant("acme", "@hourly", false)
				s.fault.Store(&fault)
				sleepUntil(170 * time.Minute)
				if s.fault.Load() != nil {
					t.Error("the fault has not struck")
				}
				s.wantInvoices("acme Jan 1 00:55 1", "acme Jan 1 01:55 1")
				s.wantJobs()
			})
		})
	}
}

// The tenant joins at midnight, and no replica runs until its first scheduled time has passed. The fault strikes the first run.
func TestTenants_OneThatJoinsInAnOutageIsBilledFromTheStart(t *testing.T) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(t *testing.T, s *shop) {
				s.setTenant("acme", "@hourly", true)
				s.addOrders("acme", 0, 2*time.Hour)
				sleepUntil(80 * time.Minute)
				s.fault.Store(&fault)
				s.start(2, serveTenants)
				sleepUntil(170 * time.Minute)
				s.wantRepeated()
				s.wantInvoices("acme Jan 1 01:55 2")
			})
		})
	}
}

// The record of a removed job is kept for a while, so the job of a tenant that returns is not new.
func TestTenants_OneThatReturnsInAnOutageIsBilled(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.setTenant("acme", "@hourly", true)
		s.addOrders("acme", 0, time.Hour)
		s.start(2, serveTenants)
		sleepUntil(75 * time.Minute)
		s.setTenant("acme", "@hourly", false)
		sleepUntil(80 * time.Minute)
		s.wantJobs()
		s.stopAll()
		s.setTenant("acme", "@hourly", true)
		s.addOrders("acme", time.Hour, 3*time.Hour)
		sleepUntil(140 * time.Minute)
		s.start(2, serveTenants)
		sleepUntil(230 * time.Minute)
		s.wantInvoices("acme Jan 1 00:55 1", "acme Jan 1 02:55 2")
	})
}

// A service that has just added the column may not have marked those orders.
func TestTenants_OrdersBeforeTheLastInvoiceAreLeftAlone(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.setTenant("acme", "@hourly", true)
		s.addOrders("acme", -day, time.Hour)
		s.exec("INSERT INTO invoices VALUES ('acme', '2000-01-01 00:00Z', 24)")
		s.start(1, serveTenants)
		sleepUntil(90 * time.Minute)
		s.wantInvoices("acme Jan 1 00:00 24", "acme Jan 1 00:55 1")
	})
}

// The first invoice covers the tenant's whole history. Later invoices exist when it is voided, one of them for late orders inside its span.
func TestTenants_ABackfillReplacesAVoidedInvoice(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.setTenant("acme", "@hourly", true)
		s.addOrders("acme", -3*time.Hour, 2*time.Hour)
		s.start(2, serveTenants)
		sleepUntil(140 * time.Minute)
		s.addOrders("acme", -2*time.Hour, -time.Hour)
		s.backfill(-time.Hour)
		sleepUntil(160 * time.Minute)
		s.wantInvoices("acme Dec 31 22:55 1", "acme Jan 1 00:55 4", "acme Jan 1 01:55 1")

		s.exec(`WITH voided AS (DELETE FROM invoices WHERE period_end = $1)
			UPDATE orders SET billed_for = NULL WHERE billed_for = $1`, epoch.Add(time.Hour-margin))
		s.backfill(-150 * time.Minute) // the time of the oldest order
		sleepUntil(175 * time.Minute)
		s.wantBilledOnce(6)
	})
}

func TestTenants_JobsFollowTheTable(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.setTenant("acme", "40 * * * *", true)
		s.setTenant("bolt", "45 * * * *", true)
		s.addOrders("acme", 0, 2*time.Hour)
		s.addOrders("bolt", 0, time.Hour)
		s.start(2, serveTenants)
		sleepUntil(time.Hour)
		s.wantJobs(acmeJob, prefix+"bolt")

		// The replicas see these changes 20 s apart.
		s.setTenant("acme", "45 * * * *", true)
		s.setTenant("bolt", "45 * * * *", false)
		s.setTenant("core", "40 * * * *", true)
		s.addOrders("core", time.Hour, 3*time.Hour)
		sleepUntil(2 * time.Hour)
		s.wantJobs(acmeJob, prefix+"core")

		s.stopAll()
		s.setTenant("acme", "45 * * * *", false)
		s.start(2, serveTenants)
		sleepUntil(3 * time.Hour)
		s.wantJobs(prefix + "core")
		s.wantInvoices("acme Jan 1 00:35 1", "acme Jan 1 01:40 1", "bolt Jan 1 00:40 1", "core Jan 1 01:35 1", "core Jan 1 02:35 1")
	})
}

// An invalid expression is reported, stops no other tenant, and leaves a job its previous schedule.
func TestTenants_AnInvalidScheduleLosesNoOrder(t *testing.T) {
	for _, invalid := range []string{"61 * * * *", ""} {
		withShop(t, func(t *testing.T, s *shop) {
			var update func(context.Context) error
			s.start(1, func(ctx context.Context, r *jobs.Runner, store jobs.Store, db *sql.DB) error {
				update = newUpdate(r, store, db)
				return r.Run(ctx)
			})
			s.addOrders("acme", 0, 3*time.Hour)
			s.addOrders("bolt", 0, 3*time.Hour)
			const valid = "40 * * * *"
			for _, step := range []struct {
				acme, bolt string
				want       error
			}{{valid, invalid, lease.ErrInvalid}, {invalid, valid, lease.ErrInvalid}, {valid, valid, nil}} {
				s.setTenant("acme", step.acme, true)
				s.setTenant("bolt", step.bolt, true)
				if err := update(t.Context()); !errors.Is(err, step.want) {
					t.Errorf("schedules %q and %q: got error %v, want %v", step.acme, step.bolt, err, step.want)
				}
				time.Sleep(time.Hour)
			}
			s.wantInvoices("acme Jan 1 00:35 1", "acme Jan 1 01:35 1", "acme Jan 1 02:35 1", "bolt Jan 1 01:35 2", "bolt Jan 1 02:35 1")
		})
	}
}

func TestTenants_MissedNightsRunAfterAnOutage(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.setTenant("acme", nightly, true)
		s.addOrders("acme", 0, 3*day)
		s.start(2, serveTenants)
		s.stopAll()
		sleepUntil(3 * day)
		s.start(2, serveTenants)
		s.wantInvoices("acme Jan 1 02:55 3", "acme Jan 2 02:55 24", "acme Jan 3 02:55 24")
	})
}

func TestTenants_OutlastAnHourOfFailedRuns(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.setTenant("acme", nightly, true)
		s.addOrders("acme", 0, 3*time.Hour)
		s.start(2, serveTenants)
		s.exec("ALTER TABLE invoices ADD CONSTRAINT broken CHECK (false)")
		sleepUntil(4*time.Hour + 15*time.Minute)
		s.exec("ALTER TABLE invoices DROP CONSTRAINT broken")
		sleepUntil(5 * time.Hour)
		s.wantBilledOnce(3)
		s.wantJobs(acmeJob)
	})
}

// blockingStore answers no List, as a node without a majority does.
type blockingStore struct{ jobs.Store }

func (blockingStore) List(ctx context.Context, _ string) ([]lease.Record, error) {
	<-ctx.Done()
	return nil, lease.ErrUnavailable
}

// The context has no deadline, so an update without its own would block the bubble for good.
func TestTenants_UpdateReturnsInAnOutage(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		store := blockingStore{s.store}
		if err := newUpdate(jobs.New(store, jobs.Config{}), store, s.db)(t.Context()); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("got error %v, want ErrUnavailable", err)
		}
	})
}
