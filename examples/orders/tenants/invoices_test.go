package main

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/memstore"
)

// registerInvoices is the job for a single customer in docs/guides/billing.md.
func registerInvoices(r *jobs.Runner, db *sql.DB) {
	invoice := func(ctx context.Context, run *jobs.Run) error {
		start, end := run.PeriodStart.Add(-settle), run.ScheduledAt.Add(-settle)
		return bill(ctx, db, "acme", start, end)
	}
	r.Cron("billing/invoices/acme", "0 3 * * *", invoice, options)
}

func serveInvoices(ctx context.Context, r *jobs.Runner, _ jobs.Store, db *sql.DB) error {
	registerInvoices(r, db)
	return r.Run(ctx)
}

// faults strike between the commit of a run and the record of its outcome, or delay the statement beyond the lease.
var faults = map[string]fault{
	"crash": func(ctx context.Context, r *replica, work func(context.Context) error) error {
		defer r.cancel()
		defer r.cutOff.Store(true)
		return work(ctx)
	},
	"stop": func(ctx context.Context, r *replica, work func(context.Context) error) error {
		err := work(ctx)
		r.cancel()
		<-ctx.Done()
		return err
	},
	"lost lease": func(ctx context.Context, r *replica, work func(context.Context) error) error {
		err := work(ctx)
		_, breakErr := r.shop.store.Break(ctx, acmeJob)
		<-ctx.Done()
		return errors.Join(err, breakErr)
	},
	"lost reply": func(ctx context.Context, _ *replica, work func(context.Context) error) error {
		return errors.Join(work(ctx), errors.New("connection reset by peer"))
	},
	"freeze": func(ctx context.Context, r *replica, work func(context.Context) error) error {
		r.cutOff.Store(true)
		defer r.cutOff.Store(false)
		time.Sleep(30 * time.Minute)
		return work(context.Background()) // a statement that is on its way cannot be canceled
	},
}

// wantRepeated checks that the fault has struck, and has made acme's job repeat a run.
func (s *shop) wantRepeated() {
	s.t.Helper()
	status, err := jobs.Get(s.t.Context(), s.store, acmeJob)
	check(s.t, err)
	if n := status.Counts; n.Failed+n.Interrupted+n.Crashed != 1 || n.Succeeded == 0 {
		s.t.Errorf("the job has the counts %+v, want one run that was repeated", n)
	}
}

func TestInvoices_BillEachOrderOnceAfterAFault(t *testing.T) {
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			withShop(t, func(t *testing.T, s *shop) {
				s.addOrders("acme", 0, 27*time.Hour)
				s.fault.Store(&fault)
				s.start(2, serveInvoices)
				sleepUntil(28 * time.Hour)
				s.wantRepeated()
				s.wantInvoices("acme Jan 1 02:55 3", "acme Jan 2 02:55 24")
				s.wantJobs(acmeJob)
			})
		})
	}
}

func TestInvoices_IncludeAnOrderThatCommitsLate(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		var commitAfterTheRun fault = func(ctx context.Context, _ *replica, work func(context.Context) error) error {
			err := work(ctx)
			_, orderErr := s.db.Exec("INSERT INTO orders (tenant, created, amount) VALUES ('acme', '2000-01-01 02:59:59Z', 1)")
			return errors.Join(err, orderErr)
		}
		s.fault.Store(&commitAfterTheRun)
		s.start(2, serveInvoices)
		sleepUntil(28 * time.Hour)
		s.wantInvoices("acme Jan 2 02:55 1")
	})
}

func TestInvoices_BillEachOrderOnceIfEveryReplicaRequestsABackfill(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.addOrders("acme", -6*day, -day)
		for range 3 {
			s.start(1, serveInvoices)
			s.backfill(-7 * day)
		}
		sleepUntil(time.Hour)
		s.wantBilledOnce(120)
	})
}

// Two releases with different schedules run side by side during a night. The backfill then has periods that no run had.
func TestInvoices_BillEachOrderOnceThroughAChangeOfSchedule(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.addOrders("acme", 0, 95*time.Hour)
		s.start(1, serveInvoices)
		sleepUntil(46 * time.Hour)
		s.start(1, func(ctx context.Context, r *jobs.Runner, _ jobs.Store, db *sql.DB) error {
			r.Cron(acmeJob, "0 23 * * *", func(ctx context.Context, run *jobs.Run) error {
				return bill(ctx, db, "acme", run.PeriodStart.Add(-settle), run.ScheduledAt.Add(-settle))
			}, options)
			return r.Run(ctx)
		})
		sleepUntil(52 * time.Hour)
		s.replicas[0].cancel()
		sleepUntil(4 * day)
		s.wantBilledOnce(95)
		s.backfill(0)
		time.Sleep(time.Hour)
		s.wantBilledOnce(95)
	})
}

// The former holder's statement and that of its successor both start before either has marked an order.
func TestBill_BillsEachOrderOnceIfTwoRunsOverlap(t *testing.T) {
	requirePostgres(t)
	s := &shop{t: t, db: openTestDatabase(t)}
	s.addOrders("acme", 0, day)
	s.addOrders("bolt", 0, day)
	blocker, err := s.db.Begin()
	check(t, err)
	var runs sync.WaitGroup
	defer runs.Wait()
	defer blocker.Rollback()
	_, err = blocker.Exec("SELECT FROM orders FOR UPDATE")
	check(t, err)
	for _, tenant := range []string{"acme", "acme", "bolt"} {
		runs.Go(func() {
			if err := bill(t.Context(), s.db, tenant, epoch, epoch.Add(day)); err != nil {
				t.Error(err)
			}
		})
	}
	poll.Every(10*time.Millisecond, time.Minute)(t, "all statements wait", func() bool {
		var waiting int
		check(t, s.db.QueryRow("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'").Scan(&waiting))
		return waiting == 3
	})
	check(t, blocker.Commit())
	runs.Wait()
	s.wantInvoices("acme Jan 2 00:00 24", "bolt Jan 2 00:00 24")
}

// The old release marks no orders. The test follows the steps of README.md, with a night that passes during the pause.
func TestInvoices_BillEachOrderOnceAfterTheColumnIsAdded(t *testing.T) {
	withShop(t, func(t *testing.T, s *shop) {
		s.exec("ALTER TABLE orders DROP COLUMN billed_for; DROP INDEX invoices_by_period")
		s.addOrders("acme", 0, 51*time.Hour)
		s.start(1, func(ctx context.Context, r *jobs.Runner, _ jobs.Store, db *sql.DB) error {
			r.Cron(acmeJob, nightly, func(ctx context.Context, run *jobs.Run) error {
				_, err := db.ExecContext(ctx, "INSERT INTO invoices SELECT 'acme', $2, sum(amount) FROM orders WHERE created >= $1 AND created < $2",
					run.PeriodStart.Add(-settle), run.ScheduledAt.Add(-settle))
				return err
			}, options)
			return r.Run(ctx)
		})
		sleepUntil(2 * day)

		check(t, jobs.Pause(t.Context(), s.store, acmeJob, 0))
		for statement := range strings.SplitSeq(printedSQL(t, "README.md")[0], ";") {
			s.exec(statement)
		}
		s.start(1, serveInvoices)
		sleepUntil(53 * time.Hour)
		s.replicas[0].cancel()
		check(t, jobs.Resume(t.Context(), s.store, acmeJob))

		time.Sleep(time.Hour)
		s.backfill(0)
		time.Sleep(time.Hour)
		s.wantInvoices("acme Jan 1 02:55 3", "acme Jan 2 02:55 24", "acme Jan 3 02:55 24")
	})
}

// The rest of this file is in docs/guides/testing.md.

type jobFunc = func(context.Context, *jobs.Run) error

// failAfterWork makes the first attempt of each run fail when its work is done.
func failAfterWork(ctx context.Context, run *jobs.Run, next jobFunc) error {
	if err := next(ctx, run); err != nil || run.Attempt > 1 {
		return err
	}
	return errors.New("as if the replica had crashed after its commit")
}

func TestInvoices_BillOnceWhenARunIsRepeated(t *testing.T) {
	requirePostgres(t)
	synctest.Test(t, func(t *testing.T) {
		db := openTestDatabase(t)
		const order = "INSERT INTO orders (tenant, created, amount) VALUES ($1, $2, $3)"
		if _, err := db.Exec(order, "acme", time.Now(), 100); err != nil {
			t.Fatal(err)
		}

		r := jobs.New(memstore.New(), jobs.Config{})
		r.Use(failAfterWork)
		registerInvoices(r, db)
		ctx, stop := context.WithTimeout(t.Context(), 24*time.Hour)
		defer stop()
		if err := r.Run(ctx); err != nil {
			t.Fatal(err)
		}

		var billed int
		err := db.QueryRow("SELECT sum(total) FROM invoices").Scan(&billed)
		if err != nil || billed != 100 {
			t.Errorf("billed %d with the error %v, want 100", billed, err)
		}
	})
}
