package programs

// These tests run the recipe of docs/guides/readers-and-writer.md through partitions, crashes and lost leases.

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftlease/raftlease/fence"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/lease"
)

// expiringJob has leases that expire soon after a fault. A busy machine can also lose them without one.
var expiringJob = lease.Job{Name: patientJob.Name, TTL: 2 * time.Second, ReleaseTimeout: time.Second, Logger: quiet}

// A replicaFault separates a replica from the store, until repair is called.
type replicaFault func(l *sharedLock, replica int) (repair func())

func partitionReplica(l *sharedLock, replica int) (repair func()) {
	l.setCut(replica, true)
	return func() { l.setCut(replica, false) }
}

func crashReplica(l *sharedLock, replica int) (repair func()) {
	restart := l.crash(replica)
	return func() { l.stores[replica] = restart() }
}

func TestReadersAndWriter_Faults(t *testing.T) {
	var trials []trial
	add := func(name string, scenario func(*sharedLock)) {
		trials = append(trials, trial{name, lockStores, withSharedLock(scenario)})
	}
	for name, fault := range map[string]replicaFault{"partition": partitionReplica, "crash": crashReplica} {
		add(name+" of a reader", func(l *sharedLock) { failHolders(l, fault, reader) })
		add(name+" of a writer", func(l *sharedLock) { failHolders(l, fault, writer) })
		add(name+" of a waiting writer", func(l *sharedLock) { failWaitingWriter(l, fault) })
		add(name+" under load", func(l *sharedLock) { failUnderLoad(l, fault) })
	}
	runTrials(t, append(trials,
		trial{"late write of a reader", nodeAndPostgres, withSharedLock(func(l *sharedLock) { writeLate(l, reader) })},
		trial{"late write of a writer", nodeAndPostgres, withSharedLock(func(l *sharedLock) { writeLate(l, writer) })},
		trial{"a writer loses one lease", nodeAndPostgres, withSharedLock(loseOneLease)},
		trial{"partition while a writer takes the permits", onPostgres, withSharedLock(cutWriterInItsTransaction)},
	)...)
}

// failHolders strikes each replica in turn while it holds the lock, so one of the faults strikes the Raft leader.
func failHolders(l *sharedLock, fault replicaFault, s side) {
	for victim := range replicas {
		var failed *holder
		eventually(l, "a call keeps its leases until its work starts", func() bool {
			failed = l.start(s, l.stores[victim], expiringJob)
			return l.getsLock(failed)
		})
		next := l.start(s.opposite(), l.stores[(victim+1)%replicas], patientJob)
		repair := fault(l, victim)
		l.await(next)
		repair()
		if err := failed.finish(); !errors.Is(err, lease.ErrLost) {
			l.Errorf("the %s on replica %d got %v, want ErrLost", s, victim, err)
		}
		must(l, next.finish())
	}
}

// The writer has the gate and no permit. The gate opens again, and the reader that it waited for is not disturbed.
func failWaitingWriter(l *sharedLock, fault replicaFault) {
	first := l.hold(reader, 0)
	job := expiringJob
	job.TTL *= 3 // awaitClosedGate must not miss the gate on a busy machine
	failed := l.start(writer, l.stores[1], job)
	l.awaitClosedGate(l.stores[2])
	repair := fault(l, 1)
	must(l, l.hold(reader, 2).finish())
	repair()
	must(l, first.finish())
	if err := failed.finish(); err == nil {
		l.Error("the writer has succeeded without its gate")
	}
	must(l, l.hold(writer, 1).finish())
}

// failUnderLoad strikes each replica in turn, at whichever step its callers are. Both sides are served during each fault.
func failUnderLoad(l *sharedLock, fault replicaFault) {
	startCallers := func(replica int) (stops []func()) {
		for _, s := range []side{reader, reader, writer} {
			stops = append(stops, l.keepCalling(s, l.stores[replica], expiringJob, workUnevenly))
		}
		return stops
	}
	var stops [replicas][]func()
	for replica := range replicas {
		stops[replica] = startCallers(replica)
	}
	for victim := range replicas {
		l.awaitMore(reader, 3)
		repair := fault(l, victim)
		l.awaitMore(writer, 2)
		l.awaitMore(reader, 3)
		repair()
		for _, stop := range stops[victim] {
			stop()
		}
		startCallers(victim)
	}
	l.awaitMore(writer, 1)
}

// A former holder writes as if it had just woken from a freeze. Only the last permit is contended, so the writer must
// check more than its first grant.
func writeLate(l *sharedLock, s side) {
	db, err := sql.Open("sqlite", filepath.Join(l.TempDir(), "orders.db"))
	must(l, err)
	defer db.Close()
	must(l, marks.Migrate(l.ctx, db))
	write := func(h *holder) error {
		nothing := func(*sql.Tx) error { return nil }
		if h.side == writer {
			return writeAlone(l.ctx, db, h.grants, nothing)
		}
		return marks.Do(l.ctx, db, h.grants[0], nothing)
	}
	holdLastPermit := func(s side) *holder {
		if s == writer {
			return l.hold(writer, 0)
		}
		readers := l.holdAllPermits()
		for _, r := range readers[:maxReaders-1] {
			must(l, r.finish())
		}
		return readers[maxReaders-1]
	}
	former := holdLastPermit(s)
	must(l, write(former))
	must(l, former.finish())
	successor := holdLastPermit(s.opposite())
	must(l, write(former)) // the fence does not know the successor yet
	must(l, write(successor))
	if err := write(former); !errors.Is(err, fence.ErrStale) {
		l.Errorf("the late write of the %s got %v, want ErrStale", s, err)
	}
}

// The writer's work is canceled, whether the writer loses its gate or one permit.
func loseOneLease(l *sharedLock) {
	for _, name := range []string{"orders/data", "orders/data/slot/1", "orders/data/slot/16"} {
		job := expiringJob
		job.TTL = 9 * time.Second // a busy machine must not lose the gate before the work starts
		acquired := make(chan lease.Grant, maxReaders+1)
		job.Events = func(e lease.HoldEvent) {
			if e.Kind == lease.HoldAcquired && e.Grant.Name == name {
				acquired <- e.Grant
			}
		}
		w := l.await(l.start(writer, l.stores[0], job))
		must(l, l.stores[1].Release(l.ctx, <-acquired))
		eventually(l, "the writer stops after the loss of "+name, func() bool { return errors.Is(context.Cause(w.ctx), lease.ErrLost) })
		if err := w.finish(); !errors.Is(err, lease.ErrLost) {
			l.Errorf("after the loss of %s, the writer got %v, want ErrLost", name, err)
		}
	}
}

// The writer takes its permits in one transaction. It is cut off when it has locked the rows of all permits.
func cutWriterInItsTransaction(l *sharedLock) {
	must(l, l.hold(writer, 0).finish()) // creates the rows
	db, err := sql.Open("pgx", servers.Require(l, postgres.start).DSN)
	must(l, err)
	defer db.Close()
	obstacle, err := db.BeginTx(l.ctx, nil)
	must(l, err)
	defer obstacle.Rollback()
	_, err = obstacle.Exec("SET LOCAL idle_in_transaction_session_timeout = 0")
	must(l, err)
	var obstaclePID int
	const lastRow = "orders/data/slot/9" // rows are locked in the order of their names
	must(l, obstacle.QueryRow("SELECT pg_backend_pid() FROM "+l.table+" WHERE name = $1 FOR UPDATE", lastRow).Scan(&obstaclePID))

	job := expiringJob
	job.TTL *= 3 // the writer must reach the obstacle on a busy machine
	stop := l.keepCalling(writer, l.stores[0], job, doNothing)
	eventually(l, "the writer waits for the last row", func() (waits bool) {
		must(l, db.QueryRow("SELECT count(*) > 0 FROM pg_stat_activity WHERE $1 = ANY(pg_blocking_pids(pid))", obstaclePID).Scan(&waits))
		return waits
	})
	l.cutRequests(0) // holds back the COMMIT, and with it the end of the connection
	defer l.setCut(0, false)
	defer stop()
	must(l, obstacle.Commit())
	must(l, l.hold(reader, 1).finish())
	must(l, l.hold(writer, 2).finish())
}
