// Package jobmodel checks the guarantees of package jobs on any store. It runs replicas through seeded
// events in virtual time, and compares what they did, logged and recorded with a reference model that
// knows the schedules only as periods:
//
//   - [Run] checks the outcome guarantee under faults, and [RunCommands] under an operator's commands.
//   - [RunDeployments] checks the deployment guarantee.
//   - [RunTenants] checks jobs that are added, changed and removed at run time.
//   - [CheckShares] checks that runs are spread over the replicas.
//
// A seed determines the events, but not Go's scheduling or the runners' random delays. Run more seeds
// with -jobmodel.seeds.
package jobmodel

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

const (
	jobName       = "report"
	ttl           = 3 * time.Second
	longestPeriod = 15 * time.Second // of the schedules that a rollout may choose
)

// periods maps each schedule to its period.
var periods = map[string]time.Duration{
	"@every 7s": 7 * time.Second, "@every 10s": 10 * time.Second, "*/15 * * * * *": longestPeriod, slowSchedule: 3 * time.Minute,
}

var seeds = flag.Int("jobmodel.seeds", 0, "number of seeds to run, instead of the test's default")

// ForSeeds calls f in a subtest for each of the seeds 1 to n. The flag -jobmodel.seeds overrides n.
func ForSeeds(t *testing.T, n int, f func(t *testing.T, seed uint64)) {
	if *seeds > 0 {
		n = *seeds
	}
	for seed := 1; seed <= n; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { f(t, uint64(seed)) })
	}
}

// world is one run: the replicas, and everything that was observed.
type world struct {
	t           *testing.T
	store       jobs.Store
	seed        uint64
	maxAttempts int
	backoff     time.Duration
	wrongClocks bool
	expression  string   // the schedule of replicas that start from now on
	expressions []string // the schedules of all replicas that were started
	end         time.Time
	replicas    [3]*replica
	work        sync.WaitGroup

	mu              sync.Mutex
	calls           []*call
	versions        map[uint64]*recordVersion // the versions of the job record, by the token that wrote each
	hookCalls       []jobs.Result             // what OnResult has received
	logLines        []logLine
	faults          []interval // the intervals in which a scheduled time need not run on time
	pauses          []interval
	triggers        []time.Time // the request times of acknowledged triggers
	triggerAttempts int         // the number of triggers, acknowledged or not
	cancels, reruns []command
	behavior        behavior // of the calls that start from now on
	savedCheckpoint uint64   // the highest token whose checkpoint was acknowledged
	noOverruns      bool     // from now on, runs stay within their timeout
}

type interval struct {
	from, until time.Time
	what        string
}

// call is one call of the job's function. Its start and end are true times, unaffected by the replica's clock skew.
type call struct {
	replica     *replica
	token       uint64
	scheduledAt time.Time
	manual      bool
	attempt     int
	start, end  time.Time
	outcome     string // the outcome that the job record should show
}

// replica is one process.
type replica struct {
	*link
	expression string
	startedAt  time.Time
	stop       context.CancelFunc
	done       chan struct{}
}

// Run injects the given number of faults, chosen by seed, and checks the outcomes. Call it inside a synctest bubble.
// disturb, if not nil, is an additional kind of fault: it disrupts the store itself, and returns when the store has
// recovered.
func Run(t *testing.T, seed uint64, faults int, store jobs.Store, disturb func()) {
	w := &world{
		t: t, store: store, seed: seed, maxAttempts: 1 + int(seed%3), backoff: time.Second, wrongClocks: seed%4 == 2,
		expression: "@every 10s", versions: map[uint64]*recordVersion{},
	}
	random := rand.New(rand.NewPCG(seed, 0))
	w.run(20, func() {
		for range faults {
			time.Sleep(time.Duration(random.Int64N(int64(25 * time.Second))))
			w.injectFault(random, disturb)
		}
	})
}

// run starts the replicas, calls events, lets the job recover and checks it. The job must be called at least minCalls
// times.
func (w *world) run(minCalls int, events func()) {
	w.recordFault("start", func() { w.eachReplica(w.start) })
	events()
	w.recordFault("repair", func() {
		for _, r := range w.replicas {
			r.clockSkew.Store(0)
		}
		w.withLock(func() { w.noOverruns = true })
	})
	time.Sleep(2 * time.Minute)
	w.end = time.Now()
	for i := range w.replicas {
		w.shutDown(i)
	}
	w.work.Wait()
	if _, err := (&link{store: w.store, world: w}).Get(w.t.Context(), jobName+jobrecord.Suffix); err != nil {
		w.t.Fatal(err)
	}
	w.check(minCalls)
}

func (w *world) injectFault(random *rand.Rand, disturb func()) {
	i, d := random.IntN(len(w.replicas)), time.Duration(random.Int64N(int64(40*time.Second)))
	if random.IntN(2) == 0 {
		i = w.awaitHolder(i)
	}
	switch kind := random.IntN(14); {
	case kind == 0:
		w.recordFault("crash", func() {
			w.kill(i)
			time.Sleep(d / 4)
			w.start(i)
		})
	case kind == 1: // the process dies after a random store call, so at any step of the protocol
		w.recordFault("crash at a call", func() {
			w.replicas[i].callsUntilDeath.Store(1 + random.Int64N(16))
			time.Sleep(longestPeriod)
			w.kill(i)
			w.start(i)
		})
	case kind == 2:
		w.recordFault("all replicas down", func() {
			w.eachReplica(w.kill)
			time.Sleep(d)
			w.eachReplica(w.start)
		})
	case kind == 3:
		w.recordFault("partition", func() { w.cut(d, w.replicas[i]) })
	case kind == 4:
		w.recordFault("outage", func() { w.cut(d, w.replicas[:]...) })
	case kind == 5:
		w.recordFault("lost responses", func() {
			w.eachReplica(func(i int) { w.replicas[i].lossy.Store(true) })
			time.Sleep(d)
			w.eachReplica(func(i int) { w.replicas[i].lossy.Store(false) })
		})
	case kind == 6:
		w.expression = []string{"@every 7s", "@every 10s", "*/15 * * * * *"}[random.IntN(3)]
		w.recordFault("rollout of "+w.expression, func() {
			w.eachReplica(func(i int) {
				w.shutDown(i)
				w.start(i)
				time.Sleep(d / 3)
			})
		})
	case kind == 7:
		w.recordFault("canary", func() {
			usual := w.expression
			w.expression = "@every 7s"
			w.shutDown(i)
			w.start(i)
			time.Sleep(d)
			w.shutDown(i)
			w.expression = usual
			time.Sleep(d)
			w.start(i)
		})
	case kind == 8:
		w.pause(d, random.IntN(2) == 0)
	case kind == 9:
		w.trigger()
	case kind == 10 || kind == 11:
		w.operate(random, 3*time.Second)
	case w.wrongClocks:
		skew := []time.Duration{d, -d, time.Hour, -time.Hour}[random.IntN(4)]
		w.recordFault(fmt.Sprint("clock off by ", skew), func() {
			w.replicas[i].clockSkew.Store(int64(skew))
			time.Sleep(time.Minute + d)
			w.replicas[i].clockSkew.Store(int64(skew / 3600))
		})
	case disturb != nil:
		w.recordFault("store disrupted", disturb)
	}
}

func (w *world) withLock(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) eachReplica(f func(i int)) {
	for i := range w.replicas {
		f(i)
	}
}

func (w *world) recordFault(what string, fault func()) {
	from := time.Now()
	fault()
	w.withLock(func() { w.faults = append(w.faults, interval{from, time.Now(), what}) })
}

// awaitHolder returns the index of the replica that is running the job, or fallback if no run starts soon.
func (w *world) awaitHolder(fallback int) int {
	for range 100 {
		holder := -1
		w.withLock(func() {
			for i, r := range w.replicas {
				if n := len(w.calls); n > 0 && w.calls[n-1].end.IsZero() && w.calls[n-1].replica == r {
					holder = i
				}
			}
		})
		if holder >= 0 {
			return holder
		}
		time.Sleep(150 * time.Millisecond)
	}
	return fallback
}

func (w *world) start(i int) {
	r := &replica{link: &link{store: w.store, world: w}, expression: w.expression, startedAt: time.Now(), done: make(chan struct{})}
	if old := w.replicas[i]; old != nil {
		r.clockSkew.Store(old.clockSkew.Load())
	}
	ctx, stop := context.WithCancel(jobrecord.WithClock(context.Background(), r.now))
	r.stop, w.replicas[i] = stop, r
	w.expressions = append(w.expressions, r.expression)
	runner := jobs.New(r.asStore(), jobs.Config{Replica: fmt.Sprint("r", i), TTL: ttl, Logger: slog.New(r.link)})
	runner.Cron(jobName, r.expression, func(ctx context.Context, run *jobs.Run) error { return w.jobFunc(ctx, r, run) },
		jobs.Options{Attempts: w.maxAttempts, Backoff: w.backoff, Timeout: 35 * time.Second})
	runner.OnResult(func(_, _ string, result jobs.Result, err error) {
		if (err == nil) != (result.Outcome == jobrecord.Succeeded) {
			w.t.Errorf("the hook receives %+v with the error %v", result, err)
		}
		w.withLock(func() { w.hookCalls = append(w.hookCalls, result) })
	})
	w.work.Go(func() {
		defer close(r.done)
		if err := runner.Run(ctx); err != nil {
			w.t.Errorf("Run: %v", err)
		}
	})
}

func (w *world) shutDown(i int) {
	w.replicas[i].stop()
	<-w.replicas[i].done
}

func (w *world) kill(i int) {
	w.replicas[i].dead.Store(true)
	w.replicas[i].stop()
}

func (w *world) cut(d time.Duration, replicas ...*replica) {
	for _, r := range replicas {
		r.cut.Store(true)
		defer r.cut.Store(false)
	}
	time.Sleep(d)
}

// jobFunc is the job. It saves a checkpoint, and then succeeds, fails, panics or overruns.
func (w *world) jobFunc(ctx context.Context, r *replica, run *jobs.Run) error {
	if r.dead.Load() {
		return nil
	}
	c := &call{replica: r, token: run.Grant.Token, scheduledAt: run.ScheduledAt, manual: run.Manual, attempt: run.Attempt, start: time.Now()}
	random := rand.New(rand.NewPCG(w.seed, uint64(run.ScheduledAt.Unix())*8+uint64(run.Attempt)))
	length := time.Duration(random.Int64N(int64(2 * time.Second)))
	checkpoint, _ := strconv.ParseUint(string(run.LastCheckpoint()), 10, 64)
	var forced behavior
	w.withLock(func() {
		w.calls, forced = append(w.calls, c), w.behavior
		if checkpoint < w.savedCheckpoint {
			w.t.Errorf("the run with token %d starts from checkpoint %d, but %d was saved", c.token, checkpoint, w.savedCheckpoint)
		}
		if !w.noOverruns && random.IntN(15) == 0 {
			length *= 25
		}
	})
	if forced == stalling {
		length = 30 * time.Second
	}
	finish := func(outcome string) {
		w.withLock(func() { c.end, c.outcome = time.Now(), outcome })
	}
	save := func(ctx context.Context) {
		if run.Checkpoint(ctx, fmt.Append(nil, c.token)) == nil {
			w.withLock(func() { w.savedCheckpoint = max(w.savedCheckpoint, c.token) })
		}
	}
	save(ctx)
	select {
	case <-time.After(length):
	case <-ctx.Done():
	}
	switch kind := random.IntN(8); {
	case errors.Is(context.Cause(ctx), context.DeadlineExceeded):
		finish(jobrecord.Failed)
	case ctx.Err() != nil:
		finish(jobrecord.Interrupted)
	case kind == 0:
		finish(jobrecord.Failed)
		panic("bad row")
	case kind == 1 || forced == failing:
		finish(jobrecord.Failed)
		return errors.New("gateway is down")
	default:
		finish(jobrecord.Succeeded)
	}
	return nil
}
