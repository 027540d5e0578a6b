package jobmodel

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

var (
	errShutdown  = errors.New("the replica was told to stop")
	errPermanent = jobs.Permanent(errors.New("the account is closed"))
)

// release is one version of the service.
type release struct {
	version         string // of the start-up task "migrate"
	brokenMigration bool
	expression      string // of the job that the model follows
	shards          int    // of the job "mail"
	syncIsLoop      bool   // otherwise "sync" is a cron job
}

// replica is one process.
type replica struct {
	*link
	release
	everyTime bool
	broken    atomic.Bool // every run fails at once
	stoppedAt time.Time   // guarded by world.mu
	stop      context.CancelFunc
	ready     <-chan struct{}
	done      chan struct{}
}

// behavior is what the job's function does.
type behavior int

const (
	atRandom behavior = iota
	failing
	stalling
	succeeding
)

// progress is a checkpoint: the work that it belongs to, the steps that are done, and the run that saved it.
type progress struct{ work, steps, token uint64 }

// call is one call of the job's function. Its start and end are true times, unaffected by the replica's clock skew.
type call struct {
	replica      *replica
	token        uint64
	periodStart  time.Time
	scheduledAt  time.Time
	everyTime    bool // the option of its replica
	manual       bool
	attempt      int
	start, end   time.Time
	found, saved progress // the checkpoint at its start, and the last one that was acknowledged
	outcome      string   // the outcome that the job record should show
}

func (w *world) newRelease() release {
	w.releases++
	return release{
		version: fmt.Sprint("v", w.releases), expression: []string{"@every 10s", "*/15 * * * * *", "* * * * *", "@every 90s"}[w.random.IntN(4)],
		shards: 1 + w.releases%2, syncIsLoop: !w.current.syncIsLoop,
	}
}

func (w *world) eachReplica(f func(i int)) {
	for i := range w.replicas {
		f(i)
	}
}

func (w *world) startAll() {
	w.eachReplica(func(i int) { w.replicas[i] = w.start(i, w.current) })
	w.eachReplica(w.awaitReady)
}

func (w *world) awaitReady(i int) {
	select {
	case <-w.replicas[i].ready:
	case <-time.After(time.Minute):
		w.t.Errorf("at %v, replica %d has not been ready for a minute", time.Now(), i)
	}
}

func (w *world) rollOut(r release, gap time.Duration) {
	w.previous, w.current = w.current, r
	w.rollouts = append(w.rollouts, epoch{period: periods[r.expression], from: time.Now()})
	w.eachReplica(func(i int) {
		w.replace(i, r)
		time.Sleep(gap)
	})
}

// replace starts a replica before or after its predecessor has exited.
func (w *world) replace(i int, r release) {
	old := w.replicas[i]
	if w.random.IntN(2) == 0 {
		w.stop(old)
		<-old.done
	}
	w.replicas[i] = w.start(i, r)
	w.awaitReady(i)
	w.stop(old)
}

func (w *world) signal(i int) { w.stop(w.replicas[i]) }

func (w *world) stop(r *replica) {
	w.withLock(func() { r.stoppedAt = cmp.Or(r.stoppedAt, time.Now()) })
	r.stop()
}

func (w *world) kill(i int) {
	w.replicas[i].dead.Store(true)
	w.signal(i)
}

// checkPrompt checks that a healthy replica that was told to stop has reacted within limit.
func (w *world) checkPrompt(r *replica, what string, limit time.Duration) {
	w.withLock(func() {
		if !r.stoppedAt.IsZero() && time.Since(r.stoppedAt) > limit && !r.dead.Load() && !w.disturbed(r.stoppedAt, time.Now()) {
			w.t.Errorf("at %v, a replica %s %v after it was told to stop", time.Now(), what, time.Since(r.stoppedAt))
		}
	})
}

func (w *world) start(i int, release release) *replica {
	r := &replica{link: &link{store: w.store, world: w}, release: release, everyTime: w.options.EveryTime, done: make(chan struct{})}
	ctx, cancel := context.WithCancelCause(jobrecord.WithClock(context.Background(), r.now))
	config := w.config
	config.Replica, config.TTL, config.Logger = fmt.Sprint("r", i), ttl, slog.New(r.link)
	runner := jobs.New(r.asStore(), config)
	r.stop, r.ready = func() { cancel(errShutdown) }, runner.Ready()
	runner.Cron(jobName, r.expression, func(ctx context.Context, run *jobs.Run) error { return w.jobFunc(ctx, r, run) }, w.options)
	w.addOtherJobs(runner, r)
	runner.OnResult(func(name, _ string, result jobs.Result, err error) {
		if (err == nil) != (result.Outcome == jobs.OutcomeSucceeded) {
			w.t.Errorf("the hook receives %+v with the error %v", result, err)
		}
		if name == jobName {
			w.withLock(func() { w.hookCalls = append(w.hookCalls, result) })
		}
	})
	w.work.Go(func() {
		defer close(r.done)
		if err := runner.Run(ctx); err != nil && !r.brokenMigration {
			w.t.Errorf("Run: %v", err)
		}
		w.checkPrompt(r, "exits", cmp.Or(config.ShutdownTimeout, jobrecord.DefaultShutdownTimeout)+3*ttl)
	})
	return r
}

// addOtherJobs registers the jobs whose version, shards and kind differ between releases.
func (w *world) addOtherJobs(runner *jobs.Runner, r *replica) {
	runner.Startup("migrate", r.version, func(ctx context.Context, _ *jobs.Run) error {
		if wait.Sleep(ctx, time.Second) && r.brokenMigration {
			return errors.New("syntax error")
		}
		return nil
	}, jobs.Options{Attempts: 3, Restartable: w.options.Restartable})
	work := func(ctx context.Context, run *jobs.Run) error {
		if got := string(run.LastCheckpoint()); (got != "" && got != "own") || r.brokenMigration {
			w.t.Errorf("%s of %+v runs with the checkpoint %.40q", run.Grant.Name, r.release, got)
		}
		_ = run.Checkpoint(ctx, []byte("own")) // fails during a fault
		if run.Kind == jobs.KindCron {
			wait.Sleep(ctx, 2*time.Second)
			return nil
		}
		<-ctx.Done()
		w.checkPrompt(r, "keeps a loop or a shard", time.Second)
		return nil
	}
	runner.Shards("mail", r.shards, work)
	if r.syncIsLoop {
		runner.Loop("sync", work)
	} else {
		runner.Cron("sync", "* * * * *", work)
	}
}

// jobFunc is the job. It does numbered steps and saves a checkpoint before each, and then succeeds, fails or panics.
func (w *world) jobFunc(ctx context.Context, r *replica, run *jobs.Run) error {
	if r.dead.Load() {
		return nil
	}
	w.checkPrompt(r, "starts a run", atOnce)
	c := &call{replica: r, token: run.Grant.Token, scheduledAt: run.ScheduledAt, manual: run.Manual, attempt: run.Attempt, start: time.Now()}
	c.periodStart, c.everyTime = run.PeriodStart, r.everyTime
	_, _ = fmt.Sscan(string(run.LastCheckpoint()), &c.found.work, &c.found.steps, &c.found.token) // an empty one leaves zeros
	own := progress{work: uint64(run.ScheduledAt.UnixMilli()), token: c.token}
	if c.found.work == own.work {
		own.steps = c.found.steps
	}
	random := rand.New(rand.NewPCG(w.seed, own.work*8+uint64(run.Attempt)))
	w.withLock(func() { w.calls = append(w.calls, c) })
	current := stalling
	for step := time.Duration(1 + random.Int64N(int64(time.Second))); current == stalling && !r.broken.Load() && ctx.Err() == nil; step += time.Second {
		own.steps++
		if run.Checkpoint(ctx, fmt.Append(nil, own.work, own.steps, own.token)) == nil {
			w.withLock(func() { c.saved = own })
		}
		wait.Sleep(ctx, min(step, 4*time.Second))
		w.withLock(func() { current = w.behavior })
	}
	shutdownTimeout := w.config.ShutdownTimeout
	if w.options.Attempts <= 1 && !w.options.Restartable {
		shutdownTimeout = cmp.Or(shutdownTimeout, jobrecord.DefaultShutdownTimeout)
	}
	w.checkPrompt(r, "keeps a run", shutdownTimeout+time.Second)
	outcome := jobs.OutcomeFailed
	defer w.withLock(func() {
		c.end, c.outcome = time.Now(), outcome
		if errors.Is(context.Cause(ctx), errShutdown) && c.end.Sub(r.stoppedAt) < shutdownTimeout {
			w.t.Errorf("the call %+v did not get the shutdown timeout", *c)
		}
	})
	switch kind := random.IntN(8); {
	case errors.Is(context.Cause(ctx), context.DeadlineExceeded):
	case ctx.Err() != nil:
		outcome = jobs.OutcomeInterrupted
	case current == succeeding || (current == atRandom && kind > 1):
		outcome = jobs.OutcomeSucceeded
	case kind == 0:
		panic("bad row")
	case kind == 7:
		return errPermanent
	default:
		return errors.New("gateway is down")
	}
	return nil
}
