package main

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

const (
	// prefix and the name of a tenant make up the name of its job.
	prefix = "billing/invoices/"

	// updateInterval must stay well below 10 minutes. If a replica still has a job 10 minutes
	// after another has removed it, it registers the job again.
	updateInterval = time.Minute
)

// serveTenants takes the place of r.Run. It keeps the jobs of r in line with the table of tenants
// for as long as r runs. Every replica calls it.
func serveTenants(ctx context.Context, r *jobs.Runner, store jobs.Store, db *sql.DB) error {
	tenants := &tenantJobs{runner: r, store: store, db: db}
	ctx, stop := context.WithCancel(ctx)
	var updates sync.WaitGroup
	updates.Go(func() {
		for ctx.Err() == nil {
			if err := tenants.update(ctx); err != nil && ctx.Err() == nil {
				slog.Error("update the tenants' jobs", "error", err)
			}
			select {
			case <-time.After(updateInterval):
			case <-ctx.Done():
			}
		}
	})
	err := r.Run(ctx)
	stop()
	updates.Wait()
	return err
}

// tenantJobs are the jobs of one runner that follow the table of tenants.
type tenantJobs struct {
	runner *jobs.Runner
	store  jobs.Store
	db     *sql.DB
	known  map[string]string // the expression of each job that may exist, by name
}

// update adds, changes and removes jobs until they match the table. If a tenant's new expression
// is invalid, the tenant keeps the schedule that the runner already has.
func (t *tenantJobs) update(ctx context.Context) error {
	// Without a deadline, the calls to a node that has no majority would block.
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	// The first call finds the tenants that have gone while no replica ran.
	if t.known == nil {
		stored, err := jobs.List(ctx, t.store, prefix)
		if err != nil {
			return err
		}
		t.known = map[string]string{}
		for _, job := range stored {
			t.known[job.Name] = ""
		}
	}
	wanted, err := readSchedules(ctx, t.db)
	if err != nil {
		return err
	}
	return errors.Join(t.setSchedules(wanted), t.removeOthers(ctx, wanted))
}

// setSchedules adds the jobs of new tenants, and changes the schedules that differ.
func (t *tenantJobs) setSchedules(wanted map[string]string) error {
	invoice := func(ctx context.Context, run *jobs.Run) error { return billTenant(ctx, t.db, run) }
	var errs []error
	for name, expression := range wanted {
		if expression != "" && t.known[name] == expression { // SetCron rejects ""
			continue
		}
		if err := t.runner.SetCron(name, expression, invoice, options); err != nil {
			errs = append(errs, err) // a bad expression must not stop the others
			continue
		}
		t.known[name] = expression
	}
	return errors.Join(errs...)
}

// removeOthers removes the jobs of the tenants that are gone.
func (t *tenantJobs) removeOthers(ctx context.Context, wanted map[string]string) error {
	for name := range t.known {
		if _, ok := wanted[name]; ok {
			continue
		}
		t.known[name] = "" // if the removal fails and the tenant returns, its job is set again
		if err := t.runner.Remove(ctx, name); err != nil {
			return err // the next update tries again
		}
		delete(t.known, name)
	}
	return nil
}

// readSchedules returns the cron expression of each job that should exist, by name. Removing a job
// drops the period that it has not billed yet, so a tenant is listed until its last order is billed.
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
