//go:build unix

package billing

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/timing"
	"github.com/raftlease/raftlease/jobs"
)

// startInMigration starts all replicas with a further migration, which turns an order of 5 euros into cents. It returns
// when one of them, the migrator, waits inside that migration's transaction.
func (s *site) startInMigration() (migrator int, release func()) {
	release = s.addBlockedMigration()
	s.startAll()
	return s.awaitBlocked("pg_advisory_xact_lock"), release
}

// addBlockedMigration adds the migration of startInMigration, which waits in its transaction until release is called.
func (s *site) addBlockedMigration() (release func()) {
	stallLimit := readBlocks(s.t, "migrations.md", "sql")[1]
	s.addMigration("00010_order.sql", "-- +goose Up\nINSERT INTO orders (amount) VALUES (5);\n")
	s.addMigration("00011_cents.sql", "-- +goose Up\n"+stallLimit+"UPDATE orders SET amount = amount * 100;\nSELECT pg_advisory_xact_lock(1);\n")
	return s.lockInDatabase("SELECT pg_advisory_xact_lock(1)")
}

// The other replicas finish the migration of one that is stopped, killed or frozen inside its transaction.
func TestService_MigratesOnceBeforeItServes(t *testing.T) {
	for name, signal := range map[string]syscall.Signal{"stop": syscall.SIGTERM, "crash": syscall.SIGKILL, "freeze": syscall.SIGSTOP} {
		t.Run(name, func(t *testing.T) {
			onBothStores(t, func(t *testing.T, s *site) {
				migrator, release := s.startInMigration()
				for i, r := range s.replicas {
					s.awaitOK(i, "/leases/started")
					s.awaitOK(i, "/leases/livez")
					ready, pay := r.request("GET", "/ready"), r.request("POST", "/orders/1/pay")
					if ready != http.StatusServiceUnavailable || pay != http.StatusServiceUnavailable {
						t.Errorf("during the migration, replica %d answers /ready with %d and a payment with %d", i, ready, pay)
					}
				}

				s.replicas[migrator].Signal(signal)
				if signal == syscall.SIGTERM {
					s.replicas[migrator].WantExit(0)
				}
				if signal == syscall.SIGSTOP { // on a busy machine, other threads could finish the migration before they stop
					if _, err := syscall.Wait4(s.replicas[migrator].PID(), nil, syscall.WUNTRACED, nil); err != nil {
						t.Fatal(err)
					}
				}
				release()
				s.awaitOK((migrator+1)%3, "/ready")
				s.awaitOK((migrator+2)%3, "/ready")
				if signal == syscall.SIGSTOP {
					s.replicas[migrator].Thaw()
					s.replicas[migrator].WantExit(1)
				}
				s.replicas[migrator].Wait()
				s.start(migrator)
				s.awaitOK(migrator, "/ready")
				s.wantNumber("SELECT sum(amount) FROM orders", 500)
			})
		})
	}
}

func (s *site) startReady() {
	s.startAll()
	for i := range s.replicas {
		s.awaitOK(i, "/ready")
	}
}

func TestService_OfANewReleaseExitsIfItsMigrationFails(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		s.startReady()
		s.exec("INSERT INTO orders (id, amount) VALUES (7, 100)")
		s.addMigration("00010_broken.sql", "-- +goose Up\nALTER TABLE orders ADD amount bigint;\n")
		s.stop(0)
		s.start(0)
		s.replicas[0].WantExit(1, "already exists")
		s.awaitPaid(1, "7")
		eventually(t, "an unknown order to be refused", func() bool { return s.replicas[1].request("POST", "/orders/8/pay") == http.StatusNotFound })
	})
}

// releasedMigration is the only migration of the example's first version. Its readers' databases have applied it.
const releasedMigration = `-- +goose Up
SET LOCAL idle_in_transaction_session_timeout = '30s';
CREATE UNIQUE INDEX goose_version_once ON goose_db_version (version_id);

CREATE TABLE orders (
	id         bigserial PRIMARY KEY,
	amount     bigint NOT NULL,
	created    timestamptz NOT NULL DEFAULT now(),
	paid       boolean NOT NULL DEFAULT false,
	billed_for timestamptz
);
CREATE TABLE invoices (period_end timestamptz NOT NULL, total bigint NOT NULL);
`

// goose ignores a change to a migration that it has applied, so the example must make every change in a new one.
func TestService_UpdatesTheDatabaseOfAnEarlierCopy(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		check(t, os.Remove(filepath.Join(s.dir, "migrations", "00002_tried.sql")))
		s.addMigration("00001_orders.sql", releasedMigration)
		s.startReady()
		s.exec("INSERT INTO orders (id, amount) VALUES (7, 100)")
		s.addExampleMigrations()
		s.stop(0)
		s.start(0)
		s.awaitOK(0, "/ready")
		s.awaitPaid(0, "7")
	})
}

// A stop interrupts the migration of docs/guides/migrations.md that builds an index concurrently.
func TestService_RebuildsAnInterruptedIndex(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		s.startReady()
		s.exec("ALTER TABLE orders ADD reference text")
		migration := readBlocks(t, "migrations.md", "sql")[2]
		s.addMigration("00010_index.sql", migration)
		release := s.lockInDatabase("INSERT INTO orders (amount) VALUES (1)") // the build waits for this writer
		s.stop(0)
		s.start(0)
		s.awaitBlocked("CREATE UNIQUE INDEX CONCURRENTLY")
		s.stop(0)
		eventually(t, "the build to end", func() bool { // the process can exit before it has sent its cancellation
			return s.queryNumber("SELECT count(pg_cancel_backend(pid)) FROM pg_stat_progress_create_index") == 0
		})
		release()
		s.wantNumber("SELECT count(*) FROM pg_index WHERE NOT indisvalid", 1)

		s.start(0)
		s.awaitOK(0, "/ready")
		s.wantNumber("SELECT count(*) FROM pg_index WHERE NOT indisvalid", 0)
		s.exec("INSERT INTO orders (amount, reference) VALUES (1, 'a'), (1, 'a') ON CONFLICT DO NOTHING")
		s.wantNumber("SELECT count(reference) FROM orders", 1)

		// A replica that wakes from a freeze can send any one statement before it notices its lost lease.
		for statement := range strings.SplitSeq(migration, ";") {
			s.exec(statement)
			s.wantNumber("SELECT count(*) FROM pg_index WHERE indexrelid = to_regclass('orders_reference') AND indisvalid", 1)
		}
	})
}

// awaitPaid repeats a payment until a replica confirms it, as a customer does, and checks that the card was charged once.
func (s *site) awaitPaid(i int, id string) {
	s.t.Helper()
	eventually(s.t, "the payment", func() bool { return s.replicas[i].request("POST", "/orders/"+id+"/pay") == http.StatusOK })
	s.wantNumber("SELECT count(*) FROM orders WHERE paid", 1)
	if _, charges := s.provider.count(); charges != 1 {
		s.t.Errorf("the card was charged %d times", charges)
	}
}

// startInPayment starts all replicas, and returns when replica 0 has charged the card for order 7, and waits for the
// provider's response. finish lets the provider respond, and returns the status that the customer then gets.
func (s *site) startInPayment() (finish func() int) {
	s.startReady()
	s.exec("INSERT INTO orders (id, amount) VALUES (7, 100)")
	s.provider.responding.Lock()
	charged := func() bool {
		_, charges := s.provider.count()
		return charges > 0
	}
	var customer sync.WaitGroup
	var status int
	r := s.replicas[0]
	customer.Go(func() {
		for !charged() && s.t.Context().Err() == nil { // a loaded machine can miss MaxWait
			status = r.request("POST", "/orders/007/pay")
		}
	})
	finish = sync.OnceValue(func() int {
		s.provider.responding.Unlock()
		customer.Wait()
		return status
	})
	s.t.Cleanup(func() { finish() })
	eventually(s.t, "the charge", charged)
	return finish
}

func TestService_FinishesAPaymentBeforeItStops(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		finish, r := s.startInPayment(), s.replicas[0]
		began := time.Now()
		r.Signal(syscall.SIGTERM)
		eventually(t, "the port to close", func() bool { return r.request("GET", "/ready") == 0 })
		select { // gives a wrong order of the shutdown the time to show
		case <-r.Done():
		case <-time.After(time.Second):
		}
		status := finish()
		r.WantExit(0)
		if strings.Contains(r.Log(), context.DeadlineExceeded.Error()) && status == http.StatusInternalServerError {
			timing.Errorf(t, "the payment has exceeded its deadline, %v after the charge", time.Since(began))
		} else if status != http.StatusOK {
			t.Errorf("the payment in progress has ended with status %d", status)
		}
		s.awaitPaid(1, "7")
	})
}

// The replica crashes after the charge, and before it has marked the order as paid.
func TestService_ChargesOnceThroughACrash(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		finish := s.startInPayment()
		s.replicas[0].Kill()
		finish()
		s.wantNumber("SELECT count(*) FROM orders WHERE tried AND NOT paid", 1)
		if _, err := s.openStore().Get(t.Context(), "billing/pay/7"); err != nil {
			t.Errorf("the payment of order 007 has not locked order 7: %v", err)
		}
		s.awaitPaid(1, "7")
		s.awaitPaid(2, "7")
		if requests, _ := s.provider.count(); requests < 2 {
			t.Errorf("%d requests to the provider, so the crash has repeated nothing", requests)
		}
	})
}

// payUntilTimeout repeats a payment on replica 0 until it has got the lock and failed. A loaded machine can miss MaxWait.
func (s *site) payUntilTimeout(id string) {
	s.t.Helper()
	eventually(s.t, "a timeout", func() bool {
		return s.replicas[0].request("POST", "/orders/"+id+"/pay") == http.StatusInternalServerError
	})
}

// A payment times out, and the customer does not try again. No card may be charged without a trace in its order.
func TestService_RecordsEveryAttemptToCharge(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		s.startReady()
		s.exec("INSERT INTO orders (id, amount) VALUES (7, 100), (8, 100)")

		release := s.lockInDatabase("CREATE INDEX ON orders (created)") // as a migration does
		s.payUntilTimeout("7")
		release()
		if _, charges := s.provider.count(); charges != 0 {
			t.Error("the card was charged while the order could not be written")
		}

		s.provider.responding.Lock()
		defer s.provider.responding.Unlock()
		eventually(t, "the charge", func() bool {
			s.payUntilTimeout("7")
			_, charges := s.provider.count()
			return charges == 1
		})
		s.wantNumber("SELECT coalesce(sum(id), 0) FROM orders WHERE tried AND NOT paid", 7)
	})
}

const countBlocked = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"

// While a migration locks the table, the waiting requests of one replica must not take most of PostgreSQL's 100 connections.
func TestService_BlockedRequestsLeaveConnections(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		s.startReady()
		defer s.lockInDatabase("LOCK TABLE orders")()
		var customers sync.WaitGroup
		defer customers.Wait()
		var answered atomic.Int32
		const requests = 60
		for id := range requests {
			customers.Go(func() {
				s.replicas[0].request("POST", fmt.Sprintf("/orders/%d/pay", id))
				answered.Add(1)
			})
		}
		// The server can notice a closed connection late, so count only those from before the first timeout.
		peak := 0
		eventually(t, "the requests to block and time out", func() bool {
			blocked := s.queryNumber(countBlocked)
			if !strings.Contains(s.replicas[0].Log(), "pay order") {
				peak = max(peak, blocked)
			}
			return answered.Load() == requests
		})
		if peak > 20 {
			t.Errorf("%d connections of one replica have waited for the table", peak)
		} else if peak == 0 {
			timing.Errorf(t, "no request has waited for the table")
		}
	})
}

// The nightly job has locked old orders, whose customers fill the pool while they try to pay them. Another customer's card is
// being charged meanwhile, and a third repeats a finished payment. Both must succeed.
func TestService_BlockedPaymentsLeaveOthersAlone(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		const blocked = 10
		finish := s.startInPayment()
		began := time.Now()
		s.exec(fmt.Sprintf("INSERT INTO orders (id, amount, paid) SELECT 100 + n, 100, n = 0 FROM generate_series(0, %d) n", blocked))
		var customers sync.WaitGroup
		defer customers.Wait()
		defer s.lockInDatabase("UPDATE orders SET billed_for = now() WHERE id >= 100")()
		eventually(t, "the finished payment", func() bool { return s.replicas[0].request("POST", "/orders/100/pay") == http.StatusOK })
		for n := range blocked {
			customers.Go(func() { s.replicas[0].request("POST", fmt.Sprintf("/orders/%d/pay", 101+n)) })
		}
		const chargeLimit = 4 * time.Second // the handler's 5 s, without the time before the charge
		eventually(t, "the pool to be full", func() bool { return s.queryNumber(countBlocked) >= blocked || time.Since(began) > chargeLimit })
		took := time.Since(began)
		if status := finish(); took > chargeLimit || strings.Contains(s.replicas[0].Log(), "pay order 7: Post") {
			timing.Errorf(t, "the pool has taken too long to fill: %v", took)
		} else if status != http.StatusOK {
			t.Errorf("the card is charged, and the status is %d", status)
		} else {
			s.wantNumber("SELECT count(*) FROM orders WHERE id = 7 AND paid", 1)
		}
	})
}

// A replica is stopped while it bills a night. A second backfill then repeats all nights, as a crash after a commit would.
func TestService_BillsEachOrderOnce(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		s.startReady()
		s.exec("INSERT INTO orders (amount, created) SELECT 1, now() - hours * interval '1 hour' FROM generate_series(25, 72) hours")
		store, now := s.openStore(), time.Now()
		backfill := func() {
			eventually(t, "the backfill to be accepted", func() bool {
				_, err := jobs.RerunRange(t.Context(), store, "billing/invoices", now.AddDate(0, 0, -4), now)
				return err == nil
			})
		}
		awaitIdle := func() {
			eventually(t, "the backfill to end", func() bool {
				status, err := jobs.Get(t.Context(), store, "billing/invoices")
				return err == nil && status.State == jobs.StateIdle && len(status.Owed) == 0
			})
		}

		release := s.lockInDatabase("LOCK TABLE invoices")
		backfill()
		r := s.replicas[s.awaitBlocked("INSERT INTO invoices")]
		r.Signal(syscall.SIGTERM)
		eventually(t, "the port to close", func() bool { return r.request("GET", "/ready") == 0 })
		release()
		r.WantExit(0)
		awaitIdle()
		s.wantNumber("SELECT sum(total) FROM invoices", 48)
		backfill()
		awaitIdle()
		s.wantNumber("SELECT sum(total) FROM invoices", 48)
	})
}
