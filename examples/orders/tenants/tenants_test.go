package main

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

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
			UPDATE orders SET billed_for = NULL WHERE billed_for = $1`, epoch.Add(time.Hour-settle))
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
			started := make(chan *tenantJobs, 1)
			s.start(1, func(ctx context.Context, r *jobs.Runner, store jobs.Store, db *sql.DB) error {
				started <- &tenantJobs{runner: r, store: store, db: db}
				return r.Run(ctx)
			})
			update := (<-started).update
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
		tenants := &tenantJobs{runner: jobs.New(store, jobs.Config{}), store: store, db: s.db}
		if err := tenants.update(t.Context()); !errors.Is(err, lease.ErrUnavailable) {
			t.Errorf("got error %v, want ErrUnavailable", err)
		}
	})
}
