package jobs

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/boltstore"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

var standstillRounds = flag.Int("standstill.rounds", 0, "rounds of each event in TestStandstill; 0 runs the main events once")

// The kinds of work in a fleet. A lock is lease.Run in a loop, and an attempt is a long run of a Restartable cron job.
var workKinds = []string{"lock", "loop", "shard", "cron", "attempt"}

// fleet is three replicas of a service with default settings, in virtual time. It measures how long their work stands still.
type fleet struct {
	t        *testing.T
	store    string // raft, client or sql
	ttl      time.Duration
	ids      []string // the replicas, in the order in which an event reaches them
	cluster  *nodetest.Cluster
	dsn      string
	replicas map[string]*fleetReplica

	mu      sync.Mutex
	running map[string]string    // the replica of each unit of work
	ended   map[string]time.Time // when each unit last stopped
	since   time.Time            // when the event was over
	worst   map[string]time.Duration
}

type fleetReplica struct {
	dead       atomic.Bool
	store      jobs.Store
	closeStore func() error
	stop       func()
}

// mortalNode makes no release after its process has died.
type mortalNode struct {
	*raftlease.Node
	dead *atomic.Bool
}

func (n mortalNode) Release(ctx context.Context, g lease.Grant) error {
	if n.dead.Load() {
		return lease.ErrClosed
	}
	return n.Node.Release(ctx, g)
}

func (f *fleet) work(ctx context.Context, id, unit string) error {
	f.mu.Lock()
	if other := f.running[unit]; other != "" {
		f.t.Errorf("%s runs on %s and %s", unit, other, id)
	}
	f.running[unit] = id
	f.noteStandstill(unit)
	f.mu.Unlock()
	if unit != "cron" {
		<-ctx.Done()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.running[unit], f.ended[unit] = "", time.Now()
	return ctx.Err()
}

func (f *fleet) noteStandstill(unit string) {
	if kind := strings.TrimRight(unit, "0123456789"); !f.since.IsZero() {
		f.worst[kind] = max(f.worst[kind], min(time.Since(f.ended[unit]), time.Since(f.since)))
	}
}

func (f *fleet) startMeasuring() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.since = time.Now()
}

func (f *fleet) openStore(id string, r *fleetReplica) {
	switch f.store {
	case "raft":
		node := f.cluster.Start(id)
		r.store, r.closeStore = mortalNode{node, &r.dead}, node.Close
	case "client":
		c := f.cluster.Client(client.Config{Addrs: slices.Sorted(maps.Values(f.cluster.Peers)), Logger: slog.New(slog.DiscardHandler)})
		r.store, r.closeStore = c, c.Close
	default:
		s, err := sqlstore.Config{CreateTable: true}.Connect(f.t.Context(), "sqlite", f.dsn)
		if err != nil {
			f.t.Fatal(err)
		}
		r.store, r.closeStore = s, s.Close
	}
}

func (f *fleet) start(id string) {
	r, quiet := &fleetReplica{}, slog.New(slog.DiscardHandler)
	f.replicas[id] = r
	f.openStore(id, r)
	runner := jobs.New(r.store, jobs.Config{Replica: id, TTL: f.ttl, Logger: quiet})
	work := func(unit string) func(context.Context, *jobs.Run) error {
		return func(ctx context.Context, _ *jobs.Run) error { return f.work(ctx, id, unit) }
	}
	runner.Loop("loop", work("loop"))
	runner.Shards("shards", 6, func(ctx context.Context, run *jobs.Run) error { return f.work(ctx, id, fmt.Sprint("shard", run.Shard)) })
	runner.Cron("cron", "@every 1s", work("cron"))
	runner.Cron("attempt", "0 0 29 2 *", work("attempt"), jobs.Options{Restartable: true})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = runner.Run(ctx) })
	running.Go(func() {
		for ctx.Err() == nil && !r.dead.Load() {
			_ = lease.Run(ctx, r.store, lease.Job{Name: "lock", TTL: f.ttl, Logger: quiet}, func(ctx context.Context, _ lease.Grant) error {
				return f.work(ctx, id, "lock")
			})
		}
	})
	r.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		_ = r.closeStore()
	})
}

// stopAll stops the replicas, each gap after the one before.
func (f *fleet) stopAll(gap time.Duration) {
	var stopping sync.WaitGroup
	for _, id := range f.ids {
		stopping.Go(f.replicas[id].stop)
		time.Sleep(gap)
	}
	stopping.Wait()
}

func deploy(f *fleet) {
	f.startMeasuring()
	for _, id := range f.ids {
		f.replicas[id].stop()
		time.Sleep(5 * time.Second)
		f.start(id)
		time.Sleep(5 * time.Second)
	}
}

func restartAll(gap time.Duration) func(*fleet) {
	return func(f *fleet) {
		f.stopAll(gap)
		time.Sleep(30 * time.Second)
		f.startMeasuring()
		for _, id := range f.ids {
			f.start(id)
		}
	}
}

// outage takes the majority or the database away.
func outage(length time.Duration) func(*fleet) {
	return func(f *fleet) {
		f.cluster.SetLinks(memnet.Link{Cut: true})
		sqliteIsDown.Store(true)
		time.Sleep(length)
		f.startMeasuring()
		f.cluster.SetLinks(memnet.Link{})
		sqliteIsDown.Store(false)
	}
}

// crash ends the replica that has the long run, without a trace. Its node becomes silent.
func crash(f *fleet) {
	f.mu.Lock()
	id := f.running["attempt"]
	f.mu.Unlock()
	r := f.replicas[id]
	f.startMeasuring()
	r.dead.Store(true)
	if f.store != "raft" {
		_ = r.closeStore()
	}
	for _, other := range f.ids {
		f.cluster.Network.SetLink(id, other, memnet.Link{Cut: true})
		f.cluster.Network.SetLink(other, id, memnet.Link{Cut: true})
	}
	r.stop()
}

// standstillEvent is an ordinary event, with the longest standstill that it may cause.
type standstillEvent struct {
	name         string
	inject       func(*fleet)
	ttl          time.Duration // 0 for the default
	limit        time.Duration
	attemptLimit time.Duration // for an attempt that cannot record its end, so that the next one waits for a backoff
	withClients  bool
	isMain       bool
}

var standstillEvents = []standstillEvent{
	{name: "a rolling deployment", inject: deploy, limit: 7 * time.Second},
	{name: "all stop together", inject: restartAll(0), limit: 7 * time.Second},
	{name: "all stop 0.5 s apart", inject: restartAll(500 * time.Millisecond), limit: 7 * time.Second, attemptLimit: 9 * time.Second},
	{name: "all stop 2 s apart", inject: restartAll(2 * time.Second), limit: 7 * time.Second, attemptLimit: 9 * time.Second, isMain: true},
	{name: "all stop 10 s apart", inject: restartAll(10 * time.Second), limit: 7 * time.Second, attemptLimit: 9 * time.Second},
	{name: "an outage of 12 s", inject: outage(12 * time.Second), limit: 7 * time.Second, attemptLimit: 12 * time.Second, withClients: true},
	{name: "an outage of 20 s", inject: outage(20 * time.Second), limit: 7 * time.Second, attemptLimit: 12 * time.Second, withClients: true, isMain: true},
	{name: "a crash", inject: crash, limit: 21 * time.Second, isMain: true},
	{name: "a crash, with a TTL of 5 s", inject: crash, ttl: 5 * time.Second, limit: 9 * time.Second, attemptLimit: 16 * time.Second},
}

// measureStandstill returns the longest standstill of each kind of work. The round varies the moment of the event, the replica
// that it reaches first, and the log store.
func measureStandstill(t *testing.T, e standstillEvent, store string, round int) (worst map[string]time.Duration) {
	nodetest.InMemory(t, nodetest.ABC, func(t *testing.T, c *nodetest.Cluster) {
		first := round % len(nodetest.ABC)
		f := &fleet{
			t: t, store: store, ttl: e.ttl, ids: slices.Concat(nodetest.ABC[first:], nodetest.ABC[:first]), cluster: c,
			dsn:      "file:" + filepath.Join(t.TempDir(), "leases.db") + "?_pragma=journal_mode(wal)&_pragma=synchronous(off)",
			replicas: map[string]*fleetReplica{}, running: map[string]string{}, ended: map[string]time.Time{}, worst: map[string]time.Duration{},
		}
		if round%2 == 1 {
			c.LogStore = boltstore.New()
		}
		for _, id := range nodetest.ABC {
			if store == "client" {
				c.Start(id)
			}
			f.start(id)
		}
		defer f.stopAll(0)
		time.Sleep(20 * time.Second) // a new cluster waits for one TTL
		if err := jobs.Trigger(t.Context(), f.replicas["a"].store, "attempt"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6*time.Second + time.Duration(round)*370*time.Millisecond)
		e.inject(f)
		time.Sleep(25 * time.Second)
		f.mu.Lock()
		defer f.mu.Unlock()
		for unit := range f.ended {
			if f.running[unit] == "" {
				f.noteStandstill(unit)
			}
		}
		worst = maps.Clone(f.worst)
	})
	return worst
}

// Work resumes soon after each ordinary event, on both stores. With -v, the test prints the longest standstills in seconds, from
// which the table in docs/reference/performance.md is made.
func TestStandstill(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs a service for a minute of virtual time for each event")
	}
	t.Logf("%-36s%v", "", workKinds)
	for i, e := range standstillEvents {
		for _, store := range []string{"raft", "client", "sql"} {
			if (store == "client" && !e.withClients) || (*standstillRounds == 0 && !e.isMain) {
				continue
			}
			longest := map[string]time.Duration{}
			for round := range max(1, *standstillRounds) {
				for kind, d := range measureStandstill(t, e, store, i+round) {
					longest[kind] = max(longest[kind], d)
				}
			}
			row := fmt.Sprintf("%-28s%-7s", e.name, store)
			for _, kind := range workKinds {
				row += fmt.Sprintf(" %4.1f", longest[kind].Seconds())
				limit := e.limit
				if kind == "attempt" {
					limit = cmp.Or(e.attemptLimit, limit)
				}
				if longest[kind] > limit {
					t.Errorf("%s on %s: %s stands still for %v, want at most %v", e.name, store, kind, longest[kind], limit)
				}
			}
			t.Log(row)
		}
	}
}
