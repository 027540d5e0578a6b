package jobmodel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

const (
	billingPeriod   = 2 * time.Minute
	billingStep     = 4 * time.Second // the work between two checkpoints
	shutdownTimeout = 8 * time.Second
	settleTime      = 5 * time.Minute
)

// release is one version of the service. All releases have the same job "billing", and differ in the other jobs.
type release struct {
	version         string // of the start-up task "migrate"
	brokenMigration bool
	reportSchedule  string // of the cron job "report"
	shards          int    // of the job "mail"
	syncIsLoop      bool   // otherwise "sync" is a cron job
}

// process is one replica of the deployed service.
type process struct {
	name    string
	release release
	stop    context.CancelFunc
	ready   chan struct{} // closed when its start-up task has succeeded
	done    chan struct{}

	readyAt, stoppedAt time.Time // guarded by deployment.mu
}

// billingCall is one call of the job "billing".
type billingCall struct {
	process     *process
	scheduledAt time.Time
	start, end  time.Time
	completed   bool
}

// deployment is a service that is only ever changed in an orderly way.
type deployment struct {
	script
	t         *testing.T
	store     jobs.Store
	seed      uint64
	firstTime time.Time // the first scheduled time of "billing"
	current   release
	previous  release
	releases  int
	running   []*process
	work      sync.WaitGroup

	// The fields below are guarded by mu.
	processes  []*process // all that were ever started
	calls      []*billingCall
	savedSteps map[int64]int // the acknowledged checkpoints of "billing", by scheduled time
}

// RunDeployments checks the deployment guarantee. It makes the given number of rollouts, rollbacks, canaries and
// changes of scale, chosen by seed, to a service that sets ShutdownTimeout and Restartable. Every scheduled time that
// has room to finish must succeed exactly once. Five minutes after the last change, every record must describe the
// release that is running, and no job may need attention. Call it inside a synctest bubble.
func RunDeployments(t *testing.T, seed uint64, changes int, store jobs.Store) {
	d := &deployment{t: t, store: store, seed: seed, script: script{random: rand.New(rand.NewPCG(seed, 1))}, savedSteps: map[int64]int{}}
	d.firstTime = time.Now().Add(10 * time.Second).Truncate(billingPeriod).Add(billingPeriod)
	d.current = d.newRelease()
	d.previous = d.current
	d.scale(3)
	time.Sleep(time.Until(d.firstTime) + time.Second)
	d.rollOut(d.newRelease()) // is sure to interrupt the first run
	for i := range changes {
		if i > 0 && d.random.IntN(6) == 0 {
			d.checkSettled()
		}
		if d.random.IntN(3) > 0 {
			d.awaitBilling()
		}
		d.change()
	}
	if seed%2 == 1 { // canaries come last, because the start of any later replica could repair what they leave
		d.runCanary(d.newRelease())
		d.runCanary(d.newBrokenRelease())
	}
	d.checkSettled()
	ended := time.Now()
	d.scale(0)
	d.work.Wait()
	d.checkBilling(ended)
	if t.Failed() {
		t.Log("\n" + strings.Join(d.timeline, "\n"))
	}
}

func (d *deployment) change() {
	switch d.random.IntN(8) {
	case 0, 1:
		d.rollOut(d.newRelease())
	case 2:
		d.rollOut(d.previous)
	case 3: // the rollout stalls at its first replica, which never becomes ready, and is undone
		d.runCanary(d.newBrokenRelease())
	case 4:
		d.runCanary(d.newRelease())
	case 5: // a rollout that is undone halfway
		d.replace(d.running[:(len(d.running)+1)/2], d.newRelease())
		d.sleepUpTo(time.Minute)
		d.replace(slices.DeleteFunc(slices.Clone(d.running), func(p *process) bool { return p.release == d.current }), d.current)
	case 6:
		d.scale(1 + d.random.IntN(4))
	case 7: // all replicas stop before the first new one starts
		n := len(d.running)
		d.scale(0)
		d.sleepUpTo(40 * time.Second)
		d.previous, d.current = d.current, d.newRelease()
		d.scale(n)
	}
}

// newRelease returns a release that differs from the current one in its version, its shards and the kind of a job, and
// mostly in a schedule.
func (d *deployment) newRelease() release {
	d.releases++
	return release{
		version:        fmt.Sprint("v", d.releases),
		reportSchedule: []string{"@every 45s", "* * * * *", "@daily"}[d.random.IntN(3)],
		shards:         1 + (d.current.shards+d.random.IntN(2))%3,
		syncIsLoop:     !d.current.syncIsLoop,
	}
}

func (d *deployment) newBrokenRelease() release {
	r := d.newRelease()
	r.brokenMigration = true
	return r
}

func (d *deployment) rollOut(r release) {
	d.previous, d.current = d.current, r
	d.replace(d.running, r)
}

// replace replaces processes one by one. Depending on the seed, a new one starts before or after the old one stops,
// and the next step does or does not wait until the old one has exited. Kubernetes does not wait.
func (d *deployment) replace(old []*process, r release) {
	surge, wait := d.random.IntN(2) == 0, d.random.IntN(2) == 0
	for _, p := range slices.Clone(old) {
		if surge {
			d.awaitReady(d.start(r))
		}
		d.shutDown(p)
		if wait {
			<-p.done
		}
		if !surge {
			d.awaitReady(d.start(r))
		}
		d.sleepUpTo(10 * time.Second)
	}
}

func (d *deployment) runCanary(r release) {
	canary := d.start(r)
	d.sleepUpTo(90 * time.Second)
	d.shutDown(canary)
}

func (d *deployment) scale(n int) {
	for len(d.running) > n {
		d.shutDown(d.running[d.random.IntN(len(d.running))])
	}
	for len(d.running) < n {
		d.start(d.current)
	}
	for _, p := range d.running {
		d.awaitReady(p)
	}
}

func (d *deployment) awaitReady(p *process) {
	select {
	case <-p.ready:
	case <-time.After(time.Minute):
		d.t.Errorf("%s is not ready after a minute", p.name)
	}
}

// awaitBilling sleeps until a random moment in the next run of "billing".
func (d *deployment) awaitBilling() {
	next := time.Now().Truncate(billingPeriod).Add(billingPeriod)
	time.Sleep(time.Until(next))
	d.sleepUpTo(time.Duration(d.billingSteps(next)) * billingStep)
}

// start starts a process. Like a container, it is restarted if its runner fails.
func (d *deployment) start(r release) *process {
	ctx, stop := context.WithCancel(context.Background())
	p := &process{name: fmt.Sprint("p", len(d.processes)), release: r, stop: stop, ready: make(chan struct{}), done: make(chan struct{})}
	d.withLock(func() { d.processes = append(d.processes, p) })
	d.running = append(d.running, p)
	d.note("%s starts with %+v", p.name, r)
	d.work.Go(func() {
		defer close(p.done)
		for {
			err := d.runProcess(ctx, p)
			if err != nil && !r.brokenMigration {
				d.t.Errorf("%s: Run: %v", p.name, err)
				return
			}
			if !sleep(ctx, 10*time.Second) {
				return
			}
		}
	})
	return p
}

func (d *deployment) shutDown(p *process) {
	d.note("%s is told to stop", p.name)
	d.withLock(func() { p.stoppedAt = time.Now() })
	d.running = slices.DeleteFunc(d.running, func(other *process) bool { return other == p })
	p.stop()
	d.work.Go(func() {
		select {
		case <-p.done:
		case <-time.After(shutdownTimeout + 3*time.Second):
			d.t.Errorf("%s has not exited within its grace period", p.name)
		}
	})
}

func (d *deployment) runProcess(ctx context.Context, p *process) error {
	config := jobs.Config{Replica: p.name, Logger: slog.New(slog.DiscardHandler)}
	config.ShutdownTimeout = shutdownTimeout
	options := jobs.Options{Attempts: 1 + 2*int(d.seed%2)}
	options.Restartable = true
	migration := options
	migration.Attempts = 3

	r := jobs.New((&link{store: d.store}).asStore(), config)
	r.Startup("migrate", p.release.version, func(ctx context.Context, _ *jobs.Run) error {
		if sleep(ctx, 2*time.Second) && p.release.brokenMigration {
			return errors.New("syntax error")
		}
		return ctx.Err()
	}, migration)
	r.Cron("billing", fmt.Sprint("@every ", billingPeriod), func(ctx context.Context, run *jobs.Run) error { return d.bill(ctx, p, run) }, options)
	r.Cron("report", p.release.reportSchedule, d.saveOwnCheckpoint, options)
	hold := func(ctx context.Context, run *jobs.Run) error {
		_ = d.saveOwnCheckpoint(ctx, run) // fails only if ctx has ended
		<-ctx.Done()
		d.checkMovedAtOnce(p)
		return nil
	}
	r.Shards("mail", p.release.shards, hold)
	if p.release.syncIsLoop {
		r.Loop("sync", hold)
	} else {
		r.Cron("sync", "* * * * *", d.saveOwnCheckpoint, options)
	}

	returned := make(chan error, 1)
	go func() { returned <- r.Run(ctx) }()
	select {
	case err := <-returned:
		return err
	case <-r.Ready():
	}
	if p.release.brokenMigration {
		d.t.Errorf("%s is ready, although its migration has failed", p.name)
	} else {
		d.withLock(func() { p.readyAt = time.Now() })
		close(p.ready)
	}
	return <-returned
}

// saveOwnCheckpoint checks that a job finds no checkpoint but its own, whatever kind of job it was before.
func (d *deployment) saveOwnCheckpoint(ctx context.Context, run *jobs.Run) error {
	if got := string(run.LastCheckpoint()); got != "" && got != "own" {
		d.t.Errorf("%s finds the checkpoint %.40q, which it has not saved", run.Grant.Name, got)
	}
	return run.Checkpoint(ctx, []byte("own"))
}

// billingSteps returns the length of the run for a scheduled time.
func (d *deployment) billingSteps(scheduledAt time.Time) int {
	if scheduledAt.Equal(d.firstTime) {
		return 16
	}
	return []int{1, 2, 10, 16}[rand.New(rand.NewPCG(d.seed, uint64(scheduledAt.Unix()))).IntN(4)]
}

// bill is the job "billing". A run of one step ignores its context, like a payment that cannot be recalled. It fits
// into the shutdown timeout. A longer run saves a checkpoint after each step, and stops when its context ends.
func (d *deployment) bill(ctx context.Context, p *process, run *jobs.Run) error {
	c := &billingCall{process: p, scheduledAt: run.ScheduledAt, start: time.Now()}
	key, steps := run.ScheduledAt.Unix(), d.billingSteps(run.ScheduledAt)
	var savedKey int64
	var step int
	if _, err := fmt.Sscan(string(run.LastCheckpoint()), &savedKey, &step); err != nil || savedKey != key {
		step = 0
	}
	d.note("%s starts attempt %d of %s at step %d of %d", p.name, run.Attempt, run.ScheduledAt.Format(time.TimeOnly), step, steps)
	d.withLock(func() {
		d.calls = append(d.calls, c)
		if step < d.savedSteps[key] {
			d.t.Errorf("the run for %v starts at step %d, but step %d was saved", run.ScheduledAt, step, d.savedSteps[key])
		}
	})
	if run.Attempt != 1 {
		d.t.Errorf("the run for %v is at attempt %d, although none has failed", run.ScheduledAt, run.Attempt)
	}
	if steps == 1 {
		time.Sleep(billingStep)
	}
	for steps > 1 && step < steps && sleep(ctx, billingStep+time.Nanosecond) { // never ends at the same instant as a timeout
		step++
		if run.Checkpoint(ctx, fmt.Append(nil, key, step)) == nil {
			d.withLock(func() { d.savedSteps[key] = step })
		}
	}
	d.withLock(func() { c.end, c.completed = time.Now(), steps == 1 || ctx.Err() == nil })
	d.note("%s returns, completed: %t", p.name, c.completed)
	if c.completed {
		return nil
	}
	return ctx.Err()
}

// sleep waits for d, and reports whether ctx is still active.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
