//go:build unix

package billing

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/test/kit/timing"
)

// startInMigration starts all replicas with a second migration, which turns an order of 5 euros into cents. It returns
// when one of them, the migrator, waits inside that migration's transaction.
func (s *site) startInMigration() (migrator int, release func()) {
	stallLimit := readBlocks(s.t, "migrations.md", "sql")[1]
	s.addMigration("00002_order.sql", "-- +goose Up\nINSERT INTO orders (amount) VALUES (5);\n")
	s.addMigration("00003_cents.sql", "-- +goose Up\n"+stallLimit+"UPDATE orders SET amount = amount * 100;\nSELECT pg_advisory_xact_lock(1);\n")
	release = s.lockInDatabase("SELECT pg_advisory_xact_lock(1)")
	s.startAll()
	return s.awaitBlocked("pg_advisory_xact_lock"), release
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
		s.addMigration("00002_broken.sql", "-- +goose Up\nALTER TABLE orders ADD amount bigint;\n")
		s.replicas[0].Signal(syscall.SIGTERM)
		s.replicas[0].WantExit(0)
		s.start(0)
		s.replicas[0].WantExit(1, "already exists")
		s.awaitPaid(1, "7")
		eventually(t, "an unknown order to be refused", func() bool { return s.replicas[1].request("POST", "/orders/8/pay") == http.StatusNotFound })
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
