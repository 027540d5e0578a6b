package jobmodel

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/jobstate/jobrecord"
	"github.com/raftlease/raftlease/jobs"
)

// sharedRuns is the number of runs whose shares are compared. If each run goes to one of three replicas at random, the
// chance that one gets more than half is below one in a hundred million.
const sharedRuns = 300

// race is a set of cron jobs for which three replicas compete. The clock of replica 0 is 3 ms ahead, so without
// spreading it wins every run.
type race struct {
	t        *testing.T
	stores   [3]jobs.Store
	prefix   string
	jobCount int
	period   time.Duration
	broken   bool // every run on replica 0 fails

	replicas [3]*replica
	mu       sync.Mutex
	starts   []start
}

type start struct {
	replica int
	delay   time.Duration
}

// CheckShares checks how cron runs are spread over three replicas, each of which uses one of stores. Call it inside a
// synctest bubble.
func CheckShares(t *testing.T, stores [3]jobs.Store) {
	(&race{t: t, stores: stores, prefix: "one/", jobCount: 1, period: time.Second}).checkEvenShares()
	(&race{t: t, stores: stores, prefix: "many/", jobCount: sharedRuns, period: 10 * time.Second}).checkEvenShares()
	(&race{t: t, stores: stores, prefix: "broken/", jobCount: 1, period: 2 * time.Second, broken: true}).checkUnhealthyReplicas()
}

// checkEvenShares checks that no replica gets more than half of the runs.
func (r *race) checkEvenShares() {
	defer r.stopAll()
	r.startReplicas(0, 1, 2)
	var shares [3]int
	for _, s := range r.observe(sharedRuns / r.jobCount) {
		shares[s.replica]++
	}
	r.t.Logf("%d jobs: the replicas started %v runs", r.jobCount, shares)
	if slices.Max(shares[:]) > sharedRuns/2 {
		r.t.Errorf("%d jobs: one replica started more than half of the runs", r.jobCount)
	}
}

// checkUnhealthyReplicas checks that a replica whose last run failed does not go first, and that dead replicas delay a
// run by at most a second, even if only the failed replica is left.
func (r *race) checkUnhealthyReplicas() {
	defer r.stopAll()
	r.startReplicas(0)
	r.observe(1)
	r.startReplicas(1, 2)
	last := 0
	for _, s := range r.observe(24) {
		if s.replica == 0 && last == 0 {
			r.t.Error("the replica whose run had just failed got the next one too")
		}
		last = s.replica
	}
	for _, dead := range []int{1, 2} {
		r.replicas[dead].dead.Store(true)
		for _, s := range r.observe(8) {
			if s.delay > time.Second {
				r.t.Errorf("with %d dead replicas, a run started %v late", dead, s.delay)
			}
		}
	}
}

// startReplicas starts replicas shortly after a scheduled time, so that they are registered before the next one.
func (r *race) startReplicas(indexes ...int) {
	time.Sleep(time.Until(time.Now().Truncate(r.period).Add(r.period + r.period/20)))
	for _, i := range indexes {
		p := &replica{link: &link{store: r.stores[i]}, done: make(chan struct{})}
		if i == 0 {
			p.clockSkew.Store(int64(3 * time.Millisecond))
		}
		runner := jobs.New(p.asStore(), jobs.Config{Replica: fmt.Sprint("r", i), Logger: slog.New(slog.DiscardHandler)})
		for n := range r.jobCount {
			runner.Cron(fmt.Sprint(r.prefix, n), fmt.Sprint("@every ", r.period), func(_ context.Context, run *jobs.Run) error {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.starts = append(r.starts, start{i, time.Since(run.ScheduledAt)})
				if r.broken && i == 0 {
					return errors.New("disk is full")
				}
				return nil
			})
		}
		ctx, stop := context.WithCancel(jobrecord.WithClock(context.Background(), p.now))
		p.stop, r.replicas[i] = stop, p
		go func() {
			defer close(p.done)
			if err := runner.Run(ctx); err != nil {
				r.t.Errorf("Run: %v", err)
			}
		}()
	}
}

// observe returns the runs of the next scheduled times, of which each job must have one per time.
func (r *race) observe(times int) []start {
	justBefore := time.Now().Truncate(r.period).Add(r.period - 10*time.Millisecond)
	time.Sleep(time.Until(justBefore))
	r.takeStarts()
	time.Sleep(time.Duration(times) * r.period)
	starts := r.takeStarts()
	if len(starts) != times*r.jobCount {
		r.t.Errorf("%d jobs had %d runs at %d scheduled times", r.jobCount, len(starts), times)
	}
	return starts
}

func (r *race) takeStarts() []start {
	r.mu.Lock()
	defer r.mu.Unlock()
	starts := r.starts
	r.starts = nil
	return starts
}

func (r *race) stopAll() {
	for _, p := range r.replicas {
		p.stop()
	}
	for _, p := range r.replicas {
		<-p.done
	}
}
