// Package jobmodel checks the guarantees of package jobs on any store. It runs replicas through seeded
// events in virtual time, and compares what they did, logged and recorded with a reference model that
// knows the schedules only as periods:
//
//   - [Run] checks the guarantees under all options, faults, deployments and commands.
//   - [RunTenants] checks jobs that are added, changed and removed at run time.
//   - [CheckShares] checks that runs are spread over the replicas.
//
// A seed determines the events, but not Go's scheduling or the runners' random delays. Run more seeds
// with -jobmodel.seeds.
package jobmodel

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/jobs"
)

const (
	jobName       = "report"
	ttl           = 3 * time.Second
	longestPeriod = 90 * time.Second
	settleTime    = 5 * time.Minute

	// atOnce allows for the store calls that were in flight when something happened.
	atOnce = 100 * time.Millisecond
)

// periods maps each schedule to its period.
var periods = map[string]time.Duration{
	"@every 7s": 7 * time.Second, "@every 10s": 10 * time.Second, "*/15 * * * * *": 15 * time.Second,
	"* * * * *": time.Minute, "@every 90s": longestPeriod,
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

// world is one service: its options, its replicas, and everything that was observed.
type world struct {
	script
	t                 *testing.T
	store             jobs.Store
	disturb           func()
	seed              uint64
	config            jobs.Config
	options           jobs.Options
	wrongClocks       bool
	everyTime         []interval // when a replica may have had Options.EveryTime
	switches          []interval // the rollouts that have turned it on or off
	current, previous release    // of the replicas that start from now on, and before the last rollout
	releases          int
	rollouts          []epoch
	end               time.Time
	replicas          [3]*replica
	undo              []func() // ends the lasting events of a round
	work              sync.WaitGroup

	// The fields below are guarded by mu.
	calls                                 []*call
	versions                              []*recordVersion // the versions of the job record, in the order of their writes
	hookCalls                             []jobs.Result    // what OnResult has received
	logLines                              []logLine
	faults, pauses                        []interval // during a fault, a scheduled time need not run on time
	triggers, cancels, reruns, dismissals []command
	behavior                              behavior
}

type interval struct {
	from, until time.Time
	what        string
}

// Meetings is the set of the pairs of features that have met. A feature is an option or a kind of event. Two have met if both
// applied between the start of a run and the success of its work.
type Meetings map[[2]string]bool

// Check fails for each pair of features that has not met.
func (m Meetings) Check(t *testing.T) {
	var names []string
	for _, f := range slices.Concat(options, events) {
		for _, other := range names {
			if !m[[2]string{f.name, other}] {
				t.Errorf("%s and %s never met during a run", f.name, other)
			}
		}
		names = append(names, f.name)
	}
}

// Run draws the options from seed, applies every kind of event once in each pass, and checks G10, G11 and G12. Call it inside a
// synctest bubble. disturb, if not nil, disrupts the store itself, and returns when the store has recovered.
func Run(t *testing.T, seed uint64, passes int, store jobs.Store, disturb func()) Meetings {
	w := &world{
		t: t, store: store, disturb: disturb, seed: seed, script: script{random: rand.New(rand.NewPCG(seed, 0))},
		options: jobs.Options{Attempts: 1, Backoff: time.Second},
	}
	var drawn []string
	for _, f := range options {
		if w.random.IntN(5) < 3 && (f.name != "wrong clocks" || seed%2 == 0) { // wrong clocks turn many checks off
			f.apply(w)
			drawn = append(drawn, f.name)
		}
	}
	t.Logf("options: %s", strings.Join(drawn, ", "))
	w.current = w.newRelease()
	w.previous, w.rollouts = w.current, []epoch{{period: periods[w.current.expression]}}
	w.recordFault("start", w.startAll)
	met := Meetings{}
	for pass := range passes {
		for _, round := range rounds(int(seed)*passes + pass) {
			names := slices.Concat(drawn, w.playRound(round))
			for _, a := range names {
				for _, b := range names {
					met[[2]string{a, b}] = true
				}
			}
		}
	}
	w.withLock(func() { w.behavior = succeeding })
	time.Sleep(settleTime / 2)
	w.rerunAll()
	time.Sleep(settleTime / 2)
	w.checkSettled()
	w.end = time.Now()
	w.eachReplica(w.signal)
	w.work.Wait()
	w.check()
	return met
}

// rounds divides the events into groups. As points of a 5 by 5 grid, they are grouped by the lines of one direction, so any two
// share a group in one of six consecutive passes.
func rounds(pass int) (groups [5][]feature) {
	for i, e := range events {
		line := i / 5
		if slope := pass % 6; slope < 5 {
			line = (i + slope*(i/5)) % 5
		}
		groups[line] = append(groups[line], e)
	}
	return groups
}

// playRound waits for a run, and applies events while no run can succeed. It returns those that have met the run's work.
func (w *world) playRound(round []feature) (met []string) {
	if len(round) == 0 {
		return nil
	}
	w.withLock(func() { w.behavior = stalling })
	for deadline := time.Now().Add(2 * longestPeriod); w.runningCall() == nil && time.Now().Before(deadline); {
		time.Sleep(250 * time.Millisecond)
	}
	first := w.runningCall()
	if w.wrongClocks {
		w.skewClock()
	}
	for _, i := range w.random.Perm(len(round)) {
		w.sleepUpTo(3 * time.Second)
		w.withLock(func() {
			if first != nil && first.outcome != jobs.OutcomeSucceeded {
				met = append(met, round[i].name)
			}
		})
		round[i].apply(w)
	}
	w.sleepUpTo(10 * time.Second)
	w.withLock(func() { w.behavior = atRandom })
	for _, undo := range w.undo {
		undo()
	}
	w.undo = nil
	w.sleepUpTo(time.Minute)
	return met
}

func (w *world) runningCall() (c *call) {
	w.withLock(func() {
		if n := len(w.calls); n > 0 && w.calls[n-1].end.IsZero() {
			c = w.calls[n-1]
		}
	})
	return c
}

func (w *world) recordFault(what string, fault func()) {
	i := len(w.faults)
	w.withLock(func() { w.faults = append(w.faults, interval{time.Now(), time.Now().Add(time.Hour), what}) })
	fault()
	w.withLock(func() { w.faults[i].until = time.Now() })
}
