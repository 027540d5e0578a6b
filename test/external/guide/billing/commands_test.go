//go:build unix

package billing

import (
	"errors"
	"net/http"
	"syscall"
	"testing"

	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// startCommand starts a command of docs/guides/one-off-commands.md. It gets the variables of a replica, including its
// data directory and its Raft port.
func (s *site) startCommand(i int, args ...string) *process.Process {
	return s.startProgram(i, "", args...)
}

// Three commands migrate before any replica has run, as init containers do, and one is killed inside its transaction.
func TestCommand_MigratesBeforeTheReplicasStart(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		release := s.addBlockedMigration()
		commands := []*process.Process{s.startCommand(0, "migrate"), s.startCommand(1, "migrate"), s.startCommand(2, "migrate")}
		migrator := s.awaitBlocked("pg_advisory_xact_lock")
		eventually(t, "the others to wait for goose's lock", func() bool {
			return s.queryNumber("SELECT count(DISTINCT application_name) FROM pg_stat_activity WHERE query LIKE 'SELECT pg_try_advisory_lock%'") == 2
		})
		commands[migrator].Signal(syscall.SIGKILL)
		commands[migrator].Wait()
		release()
		commands[(migrator+1)%3].WantExit(0)
		commands[(migrator+2)%3].WantExit(0)
		s.wantNumber("SELECT sum(amount) FROM orders", 500)

		s.startReady()
		if r, err := s.openStore().Get(t.Context(), "billing/migrate"); !errors.Is(err, lease.ErrNotFound) {
			t.Errorf("a replica has taken the lease of the migration: %+v, %v", r, err)
		}
	})
}

// The command's exit code is the outcome of the run that it has requested.
func TestCommand_RunsAJobAndWaits(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		s.startReady()
		store := s.openStore()
		eventually(t, "the job to be stored", func() bool {
			_, err := jobs.Get(t.Context(), store, "billing/cleanup")
			return err == nil
		})
		s.exec("INSERT INTO invoices VALUES ('2000-01-01', 1), (now(), 2)")
		s.startCommand(0, "cleanup").WantExit(0)
		s.wantNumber("SELECT sum(total) FROM invoices", 2)

		release := s.lockInDatabase("LOCK invoices")
		command := s.startCommand(0, "cleanup")
		s.stop(s.awaitBlocked("DELETE FROM invoices"))
		command.WantExit(1, "interrupted")
		release()

		s.exec("DROP TABLE invoices")
		s.startCommand(0, "cleanup").WantExit(1, `"invoices" does not exist`)
	})
}

// While the command pays an order, the replicas find it locked.
func TestCommand_TakesTheLockOfTheReplicas(t *testing.T) {
	onBothStores(t, func(t *testing.T, s *site) {
		s.startReady()
		s.exec("INSERT INTO orders (id, amount) VALUES (7, 100)")
		s.provider.responding.Lock()
		command := s.startCommand(0, "pay", "007")
		func() {
			defer s.provider.responding.Unlock()
			eventually(t, "the charge", func() bool {
				requests, _ := s.provider.count()
				return requests > 0 || command.Exited()
			})
			eventually(t, "a replica to find the order busy", func() bool {
				return s.replicas[1].request("POST", "/orders/7/pay") == http.StatusConflict || command.Exited()
			})
		}()
		command.WantExit(0)
		s.awaitPaid(1, "7")
		if requests, _ := s.provider.count(); requests != 1 {
			t.Errorf("the provider got %d requests", requests)
		}
	})
}
