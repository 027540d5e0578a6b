package jobs

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/raftlease/raftlease/internal/jobrecord"
	"github.com/raftlease/raftlease/lease"
)

const (
	maxNameLen    = 200 // leaves space for the suffixes of the job's other leases
	maxShards     = 10_000
	maxVersionLen = 128
)

// Runner runs the jobs of one replica. Register all jobs from one goroutine, and then call [Runner.Run].
// The registration methods take at most one [Options]. They leave their errors to Run, and panic if
// Run has been called.
type Runner struct {
	store            Store
	config           Config
	jobs             map[string]*job
	startupTasks     []*job  // in the order of registration
	registrationErrs []error // the errors of the registrations
	started          atomic.Bool
	ready            chan struct{}
}

// New returns a Runner without jobs. It does not call the store.
func New(store Store, config Config) *Runner {
	return &Runner{store: store, config: config.withDefaults(store), jobs: map[string]*job{}, ready: make(chan struct{})}
}

// Loop registers work that always runs on one replica. f should run until its context ends. If it
// returns earlier, it is called again after [Options.Backoff], and nil counts as a success.
func (r *Runner) Loop(name string, f func(context.Context, *Run) error, options ...Options) {
	r.add(name, jobrecord.KindLoop, f, options, func(*job, *lease.Faults) {})
}

// Shards registers n units of work, numbered from 0, that are spread evenly over the replicas as by
// [lease.Spread]. f is called concurrently for each shard of this replica, as for a [Runner.Loop].
// The record has the calls that fail or return early, but not the moves or crashes of shards.
func (r *Runner) Shards(name string, n int, f func(context.Context, *Run) error, options ...Options) {
	r.add(name, jobrecord.KindShards, f, options, func(j *job, faults *lease.Faults) {
		j.shardCount = n
		if n < 1 || n > maxShards {
			faults.Add("shards", n, fmt.Sprintf("1 to %d", maxShards))
		}
	})
}

// Cron registers work that runs on one replica at each time of a schedule. expression has five fields
// ("30 2 * * MON-FRI"), or six with the seconds first, or is a descriptor such as "@daily" or
// "@every 90s". The times of @every are multiples of the interval in UTC, and the same on all replicas.
// A time that daylight saving skips or repeats runs once, as [lease.InZone] describes.
//
// Runs of one job never overlap. After an outage or an overrun, only the latest missed time runs. A
// new or changed schedule starts with its next time. While replicas with different schedules are
// running, each runs its own times.
func (r *Runner) Cron(name, expression string, f func(context.Context, *Run) error, options ...Options) {
	r.add(name, jobrecord.KindCron, f, options, func(j *job, faults *lease.Faults) {
		j.schedule = parseSchedule(expression, j.options.Zone, faults)
	})
}

// Startup registers a task, such as a migration, that must succeed once per version before this runner
// starts its other jobs. One replica runs it while the others wait. Several tasks run in the order of
// registration. The store remembers the last 64 versions, so an old replica that restarts runs nothing.
//
// f must be idempotent, because it is repeated if its replica dies before the success is recorded.
func (r *Runner) Startup(name, version string, f func(context.Context, *Run) error, options ...Options) {
	r.add(name, jobrecord.KindStartup, f, options, func(j *job, faults *lease.Faults) {
		j.version = version
		r.startupTasks = append(r.startupTasks, j)
		if lease.CheckName(version) != nil || len(version) > maxVersionLen {
			faults.Add("version", version, fmt.Sprintf(`1 to %d bytes of text without surrounding spaces, such as "v7"`, maxVersionLen))
		}
	})
}

func (r *Runner) add(name, kind string, f func(context.Context, *Run) error, options []Options, configure func(*job, *lease.Faults)) {
	if r.started.Load() {
		panic(fmt.Sprintf("jobs: job %q is registered after Run was called", name))
	}
	j := &job{
		store: r.store, config: r.config, name: name, kind: kind, userFunc: f,
		recordChanged: make(chan struct{}, 1), writeSemaphore: make(chan struct{}, 1),
	}
	var faults lease.Faults
	switch {
	case r.jobs[name] != nil:
		faults.Add("name", name, "a name that no other job has")
	case len(name) > maxNameLen || strings.HasSuffix(name, jobrecord.Suffix):
		faults.Add("name", name, fmt.Sprintf("at most %d bytes that do not end in %s", maxNameLen, jobrecord.Suffix))
	default:
		faults.Name(name)
	}
	if f == nil {
		faults.Add("function", nil, "a function")
	}
	if len(options) > 1 {
		faults.Add("options", len(options), "at most one Options")
	}
	if len(options) > 0 {
		j.options = options[0]
	}
	j.options.validate(&faults, kind == jobrecord.KindCron)
	configure(j, &faults)
	if err := faults.Err(); err != nil {
		r.registrationErrs = append(r.registrationErrs, fmt.Errorf("job %q: %w", name, err))
	}
	r.jobs[name] = j
}

// Validate reports every invalid setting and registration, in an error that matches [lease.ErrInvalid].
// Run calls it. It sends no request to the store, which may be nil.
func (r *Runner) Validate() error {
	return errors.Join(r.config.leaseJob("job").Validate(), r.config.validate(r.store), errors.Join(r.registrationErrs...))
}

// Ready returns a channel that is closed when Run has seen all start-up tasks succeed. Wait for it
// before you serve requests that need them. It stays open if Run returns earlier.
func (r *Runner) Ready() <-chan struct{} { return r.ready }

// Run runs the jobs until ctx ends, waits for their functions to return, and returns nil. It retries
// while the store is unavailable. It can be called once.
//
// Run returns an error only if a registration is invalid or the store rejects a setting
// ([lease.ErrInvalid]), the store closes ([lease.ErrClosed]), or a start-up task has used up its
// [Options.Attempts].
func (r *Runner) Run(ctx context.Context) error {
	var faults lease.Faults
	if r.store == nil {
		faults.Add("store", nil, "a store")
	}
	if r.started.Swap(true) {
		faults.Add("Runner", "already started", "one call of Run per Runner")
	}
	if err := errors.Join(faults.Err(), r.Validate()); err != nil {
		return fmt.Errorf("run jobs: %w", err)
	}
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	if drainer, ok := r.store.(lease.Drainer); ok {
		drain, release := drainer.Hold()
		defer release()
		defer context.AfterFunc(drain, func() { stop(fmt.Errorf("%w: %w", lease.ErrClosed, context.Cause(drain))) })()
	}
	for _, j := range r.jobs {
		j.runnerCtx, j.stopRunner = running, stop
	}
	var work sync.WaitGroup
	work.Go(func() { stop(r.followRecords(running)) })
	for _, j := range r.startupTasks {
		j.run(running)
	}
	if running.Err() == nil {
		close(r.ready)
		for _, j := range r.jobs {
			if j.kind != jobrecord.KindStartup {
				work.Go(func() { j.run(running) })
			}
		}
	}
	work.Wait()
	if ctx.Err() != nil && errors.Is(context.Cause(running), context.Cause(ctx)) {
		return nil
	}
	return fmt.Errorf("run jobs: %w", context.Cause(running))
}
