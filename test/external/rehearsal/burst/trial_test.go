package burst

import (
	"crypto/rand"
	"database/sql"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/poll"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/internal/testkit/servers"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
	"github.com/raftlease/raftlease/test/external/rehearsal/rig"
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

	program program
	callers chan int // receives the replica of each job's first call

	mu         sync.Mutex
	calls      map[string]int // by job
	totalDelay time.Duration  // of the first calls
	lastDelay  time.Duration
	damage     damage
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
func (tr *trial) register(binary string, p program, due time.Time) bool {
	p.Due = due
	tr.Binary, tr.program, tr.callers, tr.calls = binary, p, make(chan int, p.Jobs), map[string]int{}
	for i := range tr.replicas {
		tr.startReplica(i)
	}
	tr.AwaitReady()
	deadline := due.Add(-time.Second)
	tr.awaitJobs(300*time.Millisecond, deadline, func(job jobs.Status) bool { return job.Next.Equal(due) })
	return time.Now().Before(deadline)
}

func (tr *trial) startReplica(i int) {
	tr.Start(i, tr.program, process.DecodeJSON(func(e event) { tr.recordEvent(i, e) }))
}

func (tr *trial) recordEvent(replica int, e event) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if e.Job == "" {
		tr.damage[checkpointDelay] = max(tr.damage[checkpointDelay], int(e.Delay.Milliseconds()))
		if e.Failed {
			tr.damage[failedCheckpoints]++
		}
		return
	}
	tr.calls[e.Job]++
	if tr.calls[e.Job] == 1 {
		tr.totalDelay, tr.lastDelay = tr.totalDelay+e.Delay, e.Delay
		tr.callers <- replica
	}
}

func (tr *trial) countCalls(job string) int {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.calls[job]
}

// awaitJobs returns all cron jobs as soon as ok is true for each, or else after the deadline.
func (tr *trial) awaitJobs(interval time.Duration, deadline time.Time, ok func(jobs.Status) bool) (all []jobs.Status) {
	var err error
	poll.Every(interval, 2*settleLimit)(tr.T, "a list of all jobs", func() bool {
		all, err = jobs.List(tr.T.Context(), tr.observer, cronPrefix)
		waiting := slices.ContainsFunc(all, func(job jobs.Status) bool { return !ok(job) })
		return err == nil && len(all) == tr.program.Jobs && (!waiting || time.Now().After(deadline))
	}, func() { tr.T.Logf("got %d jobs, %v", len(all), err) })
	return all
}

// measure applies the fault of s in the middle of the burst, and returns its damage.
func (tr *trial) measure(s *scenario, isCandidate bool) damage {
	for _, p := range tr.proxies {
		p.traffic.Delay(s.roundTrip / 2)
	}
	faults[s.fault](tr, tr.awaitCalls(s.faultAt))
	all := tr.awaitJobs(2*time.Second, time.Now().Add(settleLimit), func(job jobs.Status) bool {
		// A run that counts as crashed restarts when its replica reports that it was not called. Not every release does that.
		mustRestart := isCandidate && s.fault != "kill" && tr.countCalls(job.Name) == 0
		return job.LastSuccess != nil || (job.State == "failed" && !mustRestart) || job.State == "skipped"
	})
	tr.AwaitReady() // fails if the fault has ended a replica
	tr.killReplicas()

	d := tr.damage
	d[startDelay] = int(tr.totalDelay.Milliseconds()) / len(tr.calls)
	for _, job := range all {
		calls := tr.calls[job.Name]
		if calls == 0 {
			d[lost]++
		} else if job.LastSuccess == nil {
			d[falselyFailed]++
		}
		if calls > 1 {
			d[repeated]++
			if strings.HasPrefix(job.Name, oncePrefix) {
				tr.T.Errorf("%s has one attempt, but was called again", job.Name)
			}
		}
	}
	tr.T.Logf("last start after %.1f s, end after %.0f s: %v (%s)",
		tr.lastDelay.Seconds(), time.Since(tr.program.Due).Seconds(), d, strings.Join(damageNames[:], ", "))
	return d
}

// awaitCalls returns the replica that has called the nth job.
func (tr *trial) awaitCalls(n int) (replica int) {
	timeout := time.After(time.Until(tr.program.Due) + settleLimit)
	for i := range n {
		select {
		case replica = <-tr.callers:
		case <-timeout:
			tr.T.Fatalf("only %d of %d jobs were called, without any fault", i, tr.program.Jobs)
		}
	}
	return replica
}

// killReplicas returns when all their events are recorded.
func (tr *trial) killReplicas() {
	for _, r := range tr.Running {
		r.Kill()
	}
}
