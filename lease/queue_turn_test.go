package lease_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

// startWorkers starts n workers that run job without a break, for meanWork on average. stop returns the sum of their work.
func startWorkers(t *testing.T, s lease.Store, job lease.Job, n int, meanWork time.Duration) (stop func() time.Duration) {
	ctx, cancel := context.WithCancel(bg)
	random := seed.Rand(t)
	var worked atomic.Int64
	var workers sync.WaitGroup
	for range n {
		workers.Go(func() {
			for ctx.Err() == nil {
				_ = lease.Run(ctx, s, job, func(ctx context.Context, g lease.Grant) error {
					began := time.Now()
					defer func() { worked.Add(int64(time.Since(began))) }()
					return workLasting(meanWork*3/4+random.Duration(meanWork/2))(ctx, g)
				})
			}
		})
	}
	return func() time.Duration {
		cancel()
		workers.Wait()
		return time.Duration(worked.Load())
	}
}

// The workers of one replica hold a lock or a permit for about 2 s each. Another replica, which is farther from the store,
// asks now and then.
func TestQueue_ABusyReplicaLetsAnotherIn(t *testing.T) {
	for _, c := range []struct {
		slots, workers int
		kinds          []string
	}{{0, 12, []string{"table"}}, {0, 2, []string{"table"}}, {5, 12, tableAndWatched}, {5, 6, tableAndWatched}} {
		onLinks(t, fmt.Sprint(c.slots, ",", c.workers), c.kinds, func(t *testing.T, replica replicaMaker) {
			if c.slots > 0 {
				skipIfShort(t)
			}
			busy, _ := replica(time.Millisecond)
			other, _ := replica(5 * time.Millisecond)
			job := importPermits(c.slots)
			defer startWorkers(t, busy, job, c.workers, 2*time.Second)()
			job.MaxWait = 30 * time.Second
			for range 10 {
				time.Sleep(4 * time.Second)
				if err := lease.Run(bg, other, job, workLasting(time.Second)); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

func TestQueue_TurnsCostALoneProcessAtMostATenth(t *testing.T) {
	skipIfShort(t)
	for _, slots := range []int{1, 5} {
		for _, work := range []time.Duration{100 * time.Millisecond, 2 * time.Second, time.Minute} {
			onLinks(t, fmt.Sprint(slots, ",", work), tableAndWatched, func(t *testing.T, replica replicaMaker) {
				s, _ := replica(0)
				stop := startWorkers(t, s, importPermits(slots), 12, work)
				time.Sleep(60 * work)
				idle := 100 * (1 - stop().Seconds()/(60*work).Seconds()/float64(slots))
				if t.Logf("idle for %.1f%% of the time", idle); idle > 10 {
					t.Error("want at most 10%")
				}
			})
		}
	}
}

// The only process can serve 50 requests a second. A long pause would build a queue that takes seconds to drain.
func TestQueue_ALoneProcessKeepsUpWithItsRequests(t *testing.T) {
	skipIfShort(t)
	for perSecond, limit := range map[float64]time.Duration{30: 250 * time.Millisecond, 42: 750 * time.Millisecond} {
		onLinks(t, fmt.Sprint(perSecond, " a second"), []string{"table"}, func(t *testing.T, replica replicaMaker) {
			s, _ := replica(time.Millisecond / 2)
			var waits []time.Duration // guarded by the lock under test
			arrive(perSecond, time.Minute, func() {
				arrived := time.Now()
				err := lease.Run(bg, s, lease.Job{Name: "x", MaxWait: 2 * time.Second}, func(ctx context.Context, g lease.Grant) error {
					waits = append(waits, time.Since(arrived))
					return workLasting(18*time.Millisecond)(ctx, g)
				})
				if err != nil {
					t.Error(err)
				}
			})
			slices.Sort(waits)
			if p99 := waits[len(waits)*99/100]; p99 > limit {
				t.Errorf("99%% of the waits are within %v, want %v", p99, limit)
			}
		})
	}
}

// Two workers take turns with a lock, and each waits for three quarters of its MaxWait. No other process wants the lock.
func TestQueue_APauseMakesNoCallerGiveUp(t *testing.T) {
	for _, work := range []time.Duration{300 * time.Millisecond, 3 * time.Second} {
		onLinks(t, work.String(), []string{"table"}, func(t *testing.T, replica replicaMaker) {
			s, _ := replica(time.Millisecond)
			callTogether(t, 2, func(int) (err error) {
				for i := 0; i < 20 && err == nil; i++ {
					err = lease.Run(bg, s, lease.Job{Name: "x", MaxWait: work * 4 / 3}, workLasting(work))
				}
				return err
			})
		})
	}
}

// The callers of one replica give up all the time, so they have no time to spare for a pause.
func TestQueue_AnOverloadedReplicaLetsAnotherIn(t *testing.T) {
	onLinks(t, "MaxWait", []string{"table"}, func(t *testing.T, replica replicaMaker) {
		busy, _ := replica(time.Millisecond)
		other, _ := replica(5 * time.Millisecond)
		callTogether(t, 2, func(i int) (err error) {
			if i == 0 {
				arrive(40, 20*time.Second, func() {
					_ = lease.Run(bg, busy, lease.Job{Name: "x", MaxWait: 500 * time.Millisecond}, workLasting(100*time.Millisecond))
				})
			}
			for n := 0; n < 4*i && err == nil; n++ {
				time.Sleep(time.Second)
				err = lease.Run(bg, other, lease.Job{Name: "x", MaxWait: 8 * time.Second}, workLasting(0))
			}
			return err
		})
	})
}

// One replica works through a backlog. Another has round trips that are longer than the usual pause.
func TestQueue_ABacklogLetsADistantReplicaIn(t *testing.T) {
	onLinks(t, "150 ms", []string{"table"}, func(t *testing.T, replica replicaMaker) {
		busy, _ := replica(time.Millisecond)
		distant, _ := replica(75 * time.Millisecond)
		callTogether(t, 200, func(i int) (err error) {
			if i > 0 {
				return lease.Run(bg, busy, lease.Job{Name: "x"}, workLasting(100*time.Millisecond))
			}
			for n := 0; n < 5 && err == nil; n++ {
				time.Sleep(500 * time.Millisecond)
				err = lease.Run(bg, distant, lease.Job{Name: "x", MaxWait: 6 * time.Second}, workLasting(0))
			}
			return err
		})
	})
}
