package burst

import (
	"crypto/rand"
	"database/sql"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/external/rig"
	"github.com/raftlease/raftlease/test/poll"
	"github.com/raftlease/raftlease/test/process"
	"github.com/raftlease/raftlease/test/servers"
)

// settleLimit is how long the jobs have for their outcomes after a fault. Those that take longer count as they are.
const settleLimit = 90 * time.Second

// trial is one burst of a new service.
type trial struct {
	*rig.Service
	replicas int
	proxies  []*proxy
	observer lease.CommonStore // bypasses the proxies
	db       *sql.DB           // nil on Raft

	due      time.Time
	ledger   rig.Ledger
	calls    atomic.Int64
	faultDue chan int // receives the replica that completes a third of the calls
}

// newRaftTrial prepares three replicas that embed nodes.
func newRaftTrial(t *testing.T) *trial {
	tr := &trial{Service: rig.NewService(t, rig.Store{}), replicas: 3}
	tr.Listen = rig.Founders(t)
	for _, addr := range tr.Listen {
		p := startProxy(t, "tcp", addr)
		tr.proxies, tr.Founders = append(tr.proxies, p), append(tr.Founders, p.addr)
	}
	var err error
	tr.observer, err = client.Open(client.Config{Addrs: tr.Listen, Logger: slog.New(slog.DiscardHandler)})
	rig.Must(t, err)
	t.Cleanup(func() { tr.observer.Close() })
	return tr
}

// newTableTrial prepares two replicas with a table in a schema of their own.
func newTableTrial(t *testing.T, server *servers.Server) *trial {
	schema := "trial_" + rand.Text()
	dsn := server.DSN + " sslmode=disable search_path=" + schema
	db, err := sql.Open(server.Driver, dsn)
	rig.Must(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = db.Exec("CREATE SCHEMA " + schema)
	rig.Must(t, err)
	observer, err := sqlstore.Config{}.Open(db, sqlstore.Postgres)
	rig.Must(t, err)
	p := startProxy(t, "unix", filepath.Join(server.Dir, ".s.PGSQL.5432"))
	host, port, err := net.SplitHostPort(p.addr)
	rig.Must(t, err)
	service := rig.NewService(t, rig.Store{DSN: dsn + " host=" + host + " port=" + port})
	return &trial{Service: service, replicas: 2, proxies: []*proxy{p}, observer: observer, db: db}
}

// register starts the replicas, and reports whether they have registered all jobs in time.
func (tr *trial) register(binary string, due time.Time) bool {
	tr.Binary, tr.due, tr.faultDue = binary, due, make(chan int, 1)
	for i := range tr.replicas {
		tr.startReplica(i)
	}
	tr.AwaitReady()
	deadline := due.Add(-time.Second)
	tr.awaitJobs(300*time.Millisecond, deadline, func(job jobs.Status) bool { return job.Next.Equal(due) })
	return time.Now().Before(deadline)
}

func (tr *trial) startReplica(i int) {
	tr.Start(i, tr.due, process.DecodeJSON(func(call rig.Work) {
		tr.ledger.Add(call)
		if tr.calls.Add(1) == jobCount/3 {
			tr.faultDue <- i
		}
	}))
}

// awaitJobs returns all jobs as soon as ok is true for each, or else after the deadline.
func (tr *trial) awaitJobs(interval time.Duration, deadline time.Time, ok func(jobs.Status) bool) (all []jobs.Status) {
	var err error
	poll.Every(interval, 2*settleLimit)(tr.T, "a list of all jobs", func() bool {
		all, err = jobs.List(tr.T.Context(), tr.observer, "")
		waiting := slices.ContainsFunc(all, func(job jobs.Status) bool { return !ok(job) })
		return err == nil && len(all) == jobCount && (!waiting || time.Now().After(deadline))
	}, func() { tr.T.Logf("got %d jobs, %v", len(all), err) })
	return all
}

// measure applies a fault in the middle of the burst, and returns its damage.
func (tr *trial) measure(fault string) (d damage) {
	select {
	case busy := <-tr.faultDue:
		faults[fault](tr, busy)
	case <-time.After(time.Until(tr.due) + settleLimit):
		tr.T.Fatalf("only %d of %d jobs were called, without any fault", tr.calls.Load(), jobCount)
	}
	callsAfterFault := tr.calls.Load()
	all := tr.awaitJobs(2*time.Second, time.Now().Add(settleLimit), func(job jobs.Status) bool {
		return job.LastSuccess != nil || job.State == "failed" || job.State == "skipped"
	})
	tr.AwaitReady() // fails if the fault has ended a replica
	tr.killReplicas()

	for _, job := range all {
		if len(tr.ledger.Items(job.Name)) == 0 {
			d[lost]++
		} else if job.LastSuccess == nil {
			d[falselyFailed]++
		}
	}
	for _, call := range tr.ledger.Repeated() {
		d[repeated]++
		if strings.HasPrefix(call.Job, oncePrefix) {
			tr.T.Errorf("%s has one attempt, but was called again", call.Job)
		}
	}
	tr.T.Logf("%d lost, %d repeated and %d falsely failed after %.0f s; %d calls until the fault ended",
		d[lost], d[repeated], d[falselyFailed], time.Since(tr.due).Seconds(), callsAfterFault)
	return d
}

// killReplicas returns when the ledger has all their calls.
func (tr *trial) killReplicas() {
	for _, r := range tr.Running {
		r.Kill()
	}
}
