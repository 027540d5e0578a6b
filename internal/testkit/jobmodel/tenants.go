package jobmodel

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/jobs"
)

const (
	tenantPrefix = "tenant/"
	tenantCount  = 3

	// maxLag is the longest time for which a replica does not read the table of tenants.
	maxLag = 20 * time.Second
)

// tenantDefinitions are the jobs that a tenant can have.
var tenantDefinitions = []definition{
	{kind: jobs.KindCron, schedule: "@every 7s"},
	{kind: jobs.KindCron, schedule: "@every 10s"},
	{kind: jobs.KindCron, schedule: "*/15 * * * * *"},
	{kind: jobs.KindLoop},
	{kind: jobs.KindShards, shards: 2},
}

// follower is a replica that follows the table of tenants.
type follower struct {
	*replica
	name   string
	runner *jobs.Runner
	known  map[string]definition // what the runner was last told; the zero definition for a job of an earlier process
}

// tenantCall is one call of a tenant's job.
type tenantCall struct {
	job         string
	definition  definition
	follower    *follower
	shard       int
	scheduledAt time.Time
	start, end  time.Time
}

// registration is a period in which a runner had one definition of a job.
type registration struct {
	job         string
	definition  definition
	follower    *follower
	from, until time.Time // from the start of the call that set it to the end of the call that replaced or removed it
}

// tenants is a service with a job per tenant.
type tenants struct {
	script
	t         *testing.T
	store     jobs.Store
	followers [3]*follower
	started   int
	work      sync.WaitGroup

	// The fields below are guarded by mu.
	table         map[string]definition
	calls         []*tenantCall
	registrations []*registration
	faults        []interval
}

// RunTenants checks jobs that are added, changed and removed while the runners run. It makes the given number of
// changes, chosen by seed, to a table that each replica reads at its own moments, between restarts, crashes and
// partitions. No time may run twice, every job must run once the replicas agree on it, and a removed job must leave no
// alert. It ends with all tenants removed. If awaitDeletion is set, it then waits for hours of virtual time, after which
// no data may be left. Call it inside a synctest bubble.
func RunTenants(t *testing.T, seed uint64, changes int, store jobs.Store, awaitDeletion bool) {
	w := &tenants{t: t, store: store, script: script{random: rand.New(rand.NewPCG(seed, 2))}, table: map[string]definition{}}
	w.editTable(tenantPrefix+"0", tenantDefinitions[0])
	for i := range w.followers {
		w.start(i)
	}
	for range changes {
		w.sleepUpTo(30 * time.Second)
		w.change()
	}
	time.Sleep(maxLag + settleTime)
	w.checkSettled()
	for i := range tenantCount {
		w.editTable(fmt.Sprint(tenantPrefix, i), definition{})
	}
	time.Sleep(2 * maxLag)
	w.checkSettled()
	if awaitDeletion {
		time.Sleep(95 * time.Minute)
		w.checkSettled()
		w.checkNoData()
	}
	for _, f := range w.followers {
		f.stop()
	}
	w.work.Wait()
	w.checkCalls()
	w.checkProgress()
	if t.Failed() {
		t.Log("\n" + strings.Join(w.timeline, "\n"))
	}
}

func (w *tenants) change() {
	name, i := fmt.Sprint(tenantPrefix, w.random.IntN(tenantCount)), w.random.IntN(len(w.followers))
	anyDefinition := tenantDefinitions[w.random.IntN(len(tenantDefinitions))]
	switch w.random.IntN(10) {
	case 0, 1, 2, 3:
		w.editTable(name, anyDefinition)
	case 4:
		w.editTable(name, definition{})
	case 5: // some replicas may never see the gap
		w.editTable(name, definition{})
		w.sleepUpTo(maxLag)
		w.editTable(name, anyDefinition)
	case 6: // some replicas may never see the job
		w.editTable(name, anyDefinition)
		w.sleepUpTo(maxLag)
		w.editTable(name, definition{})
	case 7:
		crash := w.random.IntN(2) == 0
		w.recordFault(fmt.Sprint("restart of ", w.followers[i].name, ", crash: ", crash), func() {
			w.followers[i].dead.Store(crash)
			w.shutDown(i)
			w.start(i)
		})
	case 8:
		w.recordFault("all replicas down", func() {
			for i := range w.followers {
				w.shutDown(i)
			}
			w.editTable(name, definition{})
			for i := range w.followers {
				w.start(i)
			}
		})
	case 9:
		w.recordFault("partition of "+w.followers[i].name, func() {
			w.followers[i].cut.Store(true)
			w.editTable(name, []definition{{}, anyDefinition}[w.random.IntN(2)])
			w.sleepUpTo(2 * maxLag)
			w.followers[i].cut.Store(false)
		})
	}
}

// editTable gives a tenant a job, or deletes the tenant if d is zero.
func (w *tenants) editTable(name string, d definition) {
	w.note("the table has %s as %v", name, d)
	w.withLock(func() {
		w.table[name] = d
		if d == (definition{}) {
			delete(w.table, name)
		}
	})
}

func (w *tenants) recordFault(what string, fault func()) {
	from := time.Now()
	w.note("%s begins", what)
	fault()
	w.note("%s ends", what)
	w.faults = append(w.faults, interval{from, time.Now(), what})
}

func (w *tenants) start(i int) {
	ctx, stop := context.WithCancel(context.Background())
	f := &follower{replica: &replica{link: &link{store: w.store}, stop: stop, done: make(chan struct{})}, name: fmt.Sprint("r", w.started)}
	f.runner = jobs.New(f.asStore(), jobs.Config{Replica: f.name, TTL: ttl, Logger: slog.New(slog.DiscardHandler)})
	w.followers[i] = f
	w.started++
	random := rand.New(rand.NewPCG(w.random.Uint64(), 0))
	w.work.Go(func() {
		defer close(f.done)
		var following sync.WaitGroup
		following.Go(func() {
			for ok := true; ok; ok = wait.Sleep(ctx, time.Duration(random.Int64N(int64(maxLag)))) {
				w.followTable(ctx, f)
			}
		})
		if err := f.runner.Run(ctx); err != nil {
			w.t.Errorf("%s: Run: %v", f.name, err)
		}
		following.Wait()
		w.endRegistrations(f, func(*registration) bool { return true })
		if n := f.mostWatches.Load(); n > 1 {
			w.t.Errorf("%s had %d watches at once", f.name, n)
		}
	})
}

func (w *tenants) shutDown(i int) {
	w.followers[i].stop()
	<-w.followers[i].done
}

// followTable brings a replica's jobs up to date, as the recipe in docs/guides/billing.md does. It leaves what fails to the
// next call.
func (w *tenants) followTable(ctx context.Context, f *follower) {
	if f.known == nil {
		stored, err := jobs.List(ctx, f.link, tenantPrefix)
		if err != nil {
			return
		}
		f.known = map[string]definition{}
		for _, s := range stored {
			f.known[s.Name] = definition{}
		}
	}
	var table map[string]definition
	w.withLock(func() { table = maps.Clone(w.table) })
	for _, name := range slices.Sorted(maps.Keys(table)) {
		if f.known[name] != table[name] {
			f.known[name] = table[name]
			w.set(ctx, f, name, table[name])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.known)) {
		if _, ok := table[name]; ok {
			continue
		}
		err := f.runner.Remove(ctx, name)
		w.note("%s has removed %s: %v", f.name, name, err)
		w.endRegistrations(f, func(r *registration) bool { return r.job == name })
		f.known[name] = definition{}
		if err == nil {
			delete(f.known, name)
		}
	}
}

func (w *tenants) set(ctx context.Context, f *follower, name string, d definition) {
	current := &registration{job: name, definition: d, follower: f, from: time.Now()}
	w.withLock(func() { w.registrations = append(w.registrations, current) })
	w.note("%s sets %s to %v", f.name, name, d)
	work := func(ctx context.Context, run *jobs.Run) error { return w.jobFunc(ctx, current, run) }
	var err error
	switch d.kind {
	case jobs.KindCron:
		err = f.runner.SetCron(name, d.schedule, work)
	case jobs.KindLoop:
		err = f.runner.SetLoop(name, work)
	case jobs.KindShards:
		err = f.runner.SetShards(name, d.shards, work)
	}
	if err != nil && ctx.Err() == nil {
		w.t.Errorf("%s: %v", f.name, err)
	}
	w.endRegistrations(f, func(r *registration) bool { return r.job == name && r != current })
}

func (w *tenants) endRegistrations(f *follower, match func(*registration) bool) {
	w.withLock(func() {
		for _, r := range w.registrations {
			if r.follower == f && r.until.IsZero() && match(r) {
				r.until = time.Now()
			}
		}
	})
}

// jobFunc is every tenant's job. It saves a checkpoint, so that there is data to delete.
func (w *tenants) jobFunc(ctx context.Context, r *registration, run *jobs.Run) error {
	if r.follower.dead.Load() {
		return nil
	}
	c := &tenantCall{job: r.job, definition: r.definition, follower: r.follower, shard: run.Shard, scheduledAt: run.ScheduledAt, start: time.Now()}
	w.withLock(func() {
		w.calls = append(w.calls, c)
		if !r.until.IsZero() && time.Since(r.until) > atOnce {
			w.t.Errorf("%s calls %s as %v at %v, but dropped that definition at %v", r.follower.name, r.job, r.definition, c.start, r.until)
		}
	})
	defer w.withLock(func() { c.end = time.Now() })
	if got := string(run.LastCheckpoint()); (got != "" && got != r.job) || run.Name != r.job || run.Kind != r.definition.kind {
		w.t.Errorf("%s, a %s job, is called as %s, a %s job, with the checkpoint %.40q", r.job, r.definition.kind, run.Name, run.Kind, got)
	}
	_ = run.Checkpoint(ctx, []byte(r.job)) // fails during a fault
	if r.definition.kind == jobs.KindCron {
		wait.Sleep(ctx, 2*time.Second)
	} else {
		<-ctx.Done()
	}
	return nil
}
