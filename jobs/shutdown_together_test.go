package jobs_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/base/wait"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// clusterStop stops three founders during a run on "c", as a service does: the context ends, Run returns, and the node closes.
type clusterStop struct {
	name    string        // of the job on "c"; defaults to "job"
	timeout time.Duration // Config.ShutdownTimeout
	options jobs.Options
	needs   time.Duration // how long the run goes on after the signal of "c"
	cleanup time.Duration // how long the run takes to return once it is canceled

	// connect returns the store of a replica's runner. If it is nil, the runner uses the node.
	connect func(*nodetest.Cluster, *raftlease.Node) jobs.Store

	leader       string                   // if set, this node leads when the signals come
	signalDelays map[string]time.Duration // by replica
	cleanupOnA   time.Duration            // if set, "a" has a long run too, which takes this long to return
	closeDelayA  time.Duration            // between the return of Run and the call of Close on "a"
}

// stopResult is what a clusterStop has led to, after a restart of all replicas.
type stopResult struct {
	took      map[string]time.Duration // by replica, from its signal to the return of Close
	completed int64                    // calls of the function that did all their work
	counts    jobs.Counts
}

func (s clusterStop) play(t *testing.T) (result stopResult) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs a cluster for minutes of virtual time")
	}
	s.name = cmp.Or(s.name, "job")
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		if s.leader != "" && c.Leader() != c.Nodes[s.leader] {
			if _, err := c.Leader().Transfer(t.Context(), s.leader); err != nil {
				t.Fatal(err)
			}
		}
		firstSignal := time.Now().Truncate(time.Hour).Add(70 * time.Second)
		var completed atomic.Int64
		took := make([]time.Duration, len(nodetest.ABC))
		var replicas sync.WaitGroup
		for i, id := range nodetest.ABC {
			signal, node := firstSignal.Add(s.signalDelays[id]), c.Nodes[id]
			runner := s.newRunner(c, id, signal, &completed)
			ctx, stop := context.WithCancel(t.Context())
			time.AfterFunc(time.Until(signal), stop)
			replicas.Go(func() {
				_ = runner.Run(ctx)
				if id == "a" {
					time.Sleep(s.closeDelayA)
				}
				node.Close()
				took[i] = time.Since(signal)
			})
		}
		replicas.Wait()

		for _, id := range nodetest.ABC {
			c.Start(id)
		}
		stop := runInBackground(s.newRunner(c, "c", firstSignal, &completed))
		time.Sleep(2 * time.Minute)
		stop()
		status, err := jobs.Get(t.Context(), c.Leader(), s.name)
		if err != nil {
			t.Fatal(err)
		}
		result = stopResult{map[string]time.Duration{"a": took[0], "b": took[1], "c": took[2]}, completed.Load(), status.Counts}
	})
	return result
}

// newRunner returns the runner of the replica id, which gets its signal at the given time.
func (s clusterStop) newRunner(c *nodetest.Cluster, id string, signal time.Time, completed *atomic.Int64) *jobs.Runner {
	work := func(needs, cleanup time.Duration) func(context.Context, *jobs.Run) error {
		return func(ctx context.Context, _ *jobs.Run) error {
			if !wait.Sleep(ctx, max(time.Second, time.Until(signal.Add(needs)))) {
				time.Sleep(cleanup)
				return ctx.Err()
			}
			completed.Add(1)
			return nil
		}
	}
	var store jobs.Store = c.Nodes[id]
	if s.connect != nil {
		store = s.connect(c, c.Nodes[id])
	}
	r := jobs.New(store, jobs.Config{ShutdownTimeout: s.timeout, Logger: slog.New(slog.DiscardHandler)})
	if id == "c" {
		r.Cron(s.name, "1 * * * *", work(s.needs, s.cleanup), s.options)
	} else if id == "a" && s.cleanupOnA > 0 {
		r.Cron("other", "1 * * * *", work(time.Hour, s.cleanupOnA))
	}
	return r
}

func (s clusterStop) wantOneSuccess(t *testing.T) {
	got := s.play(t)
	if got.completed != 1 || got.counts != (jobs.Counts{Succeeded: 1}) {
		t.Errorf("the work was completed %d times with the totals %+v, want one success", got.completed, got.counts)
	}
	if limit := s.needs + s.signalDelays["c"] + 2*time.Second; got.took["a"] > limit || got.took["c"] > limit {
		t.Errorf("the stops took %v, want at most %v", got.took, limit)
	}
}

// wrappedNode has the methods that the manual tells a wrapper to forward.
type wrappedNode struct {
	lease.CommonStore
	lease.Drainer
}

func throughWrapper(_ *nodetest.Cluster, n *raftlease.Node) jobs.Store { return wrappedNode{n, n} }

// throughClient connects as "raftlease run" does.
func throughClient(c *nodetest.Cluster, _ *raftlease.Node) jobs.Store {
	return c.Client(client.Config{Addrs: c.Founders().Founders()})
}

func TestShutdown_ReplicasThatStopTogetherRecordASuccessOnce(t *testing.T) {
	const second = time.Second
	for name, stop := range map[string]clusterStop{
		"default":         {needs: 2 * second},
		"long timeout":    {needs: 2 * second, timeout: 20 * second},
		"restartable":     {needs: 2 * second, timeout: 20 * second, options: jobs.Options{Restartable: true}},
		"7 of 8 s":        {needs: 7 * second, timeout: 8 * second},
		"wrapper":         {needs: 2 * second, connect: throughWrapper},
		"client":          {needs: 2 * second, connect: throughClient},
		"name of maximum": {needs: 2 * second, name: strings.Repeat("n", 200)},
	} {
		t.Run(name, stop.wantOneSuccess)
	}
}

func TestShutdown_ReplicasThatStopOneAfterAnotherRecordNoCrash(t *testing.T) {
	const gap = 700 * time.Millisecond
	for _, order := range []string{"abc", "acb", "cab"} {
		for _, leader := range nodetest.ABC {
			delays := map[string]time.Duration{}
			for i, id := range order {
				delays[string(id)] = time.Duration(i) * gap
			}
			t.Run(order+"/leader "+leader, clusterStop{needs: 2 * time.Second, leader: leader, signalDelays: delays}.wantOneSuccess)
		}
	}
}

func TestShutdown_ReplicasThatStopTogetherRecordASlowCleanup(t *testing.T) {
	for _, timeout := range []time.Duration{0, 5 * time.Second} {
		t.Run(fmt.Sprint(timeout), func(t *testing.T) {
			got := clusterStop{timeout: timeout, needs: time.Hour, cleanup: 2 * time.Second}.play(t)
			if got.counts != (jobs.Counts{Interrupted: 1}) {
				t.Errorf("the totals are %+v, want one interruption", got.counts)
			}
		})
	}
}

// A function that hangs on "c" must not push "a" past the 10 s of "docker stop".
func TestShutdown_AHealthyReplicaStopsWithinTenSeconds(t *testing.T) {
	for name, stop := range map[string]clusterStop{
		"own run":              {cleanupOnA: time.Nanosecond},
		"own cleanup of 2 s":   {cleanupOnA: 2 * time.Second},
		"HTTP shutdown of 5 s": {closeDelayA: 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			stop.needs, stop.cleanup = time.Hour, 30*time.Second
			if took := stop.play(t).took["a"]; took >= 10*time.Second {
				t.Errorf("the stop took %v", took)
			}
		})
	}
}

func TestShutdown_OneReplicaDoesNotWaitForARunThatGoesOn(t *testing.T) {
	stop := clusterStop{timeout: 20 * time.Second, signalDelays: map[string]time.Duration{"b": time.Minute, "c": time.Minute}}
	if took := stop.play(t).took["a"]; took > 2*time.Second {
		t.Errorf("the stop took %v", took)
	}
}

// A service allows its nightly run ten minutes at a shutdown, and replicas are restarted while "c" needs five more. The idle
// ones must come back and run the other jobs meanwhile.
func TestShutdown_AnIdleReplicaRestartsWhileALongRunEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for minutes of virtual time")
	}
	for _, restarted := range [][]string{{"a", "b", "c"}, {"a", "c"}} {
		t.Run(strings.Join(restarted, ""), func(t *testing.T) {
			nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
				signal := time.Now().Truncate(time.Hour).Add(75 * time.Second)
				runEnd := signal.Add(5 * time.Minute)
				var ticks atomic.Int64
				serveUntil := func(end time.Time, id string, node *raftlease.Node) {
					r := jobs.New(node, jobs.Config{ShutdownTimeout: 10 * time.Minute, Logger: slog.New(slog.DiscardHandler)})
					r.Cron("tick", "*/10 * * * * *", func(context.Context, *jobs.Run) error {
						if time.Now().After(signal) && time.Now().Before(runEnd) {
							ticks.Add(1)
						}
						return nil
					})
					if id == "c" {
						r.Cron("nightly", "1 * * * *", func(ctx context.Context, run *jobs.Run) error {
							return workFor(time.Until(runEnd))(ctx, run)
						})
					}
					defer runInBackground(r)()
					time.Sleep(time.Until(end))
				}

				starting := make(chan struct{}, 1) // guards c.Nodes; a mutex would stop virtual time
				var replicas sync.WaitGroup
				for _, id := range nodetest.ABC {
					node := c.Nodes[id]
					replicas.Go(func() {
						if slices.Contains(restarted, id) {
							serveUntil(signal, id, node)
							node.Close()
							if took := time.Since(signal); id != "c" && took > 10*time.Second {
								t.Errorf("the idle replica %s stopped after %v", id, took)
							}
							time.Sleep(2 * time.Second)
							starting <- struct{}{}
							node = c.Start(id)
							<-starting
						}
						serveUntil(runEnd.Add(time.Minute), id, node)
					})
				}
				replicas.Wait()
				status, err := jobs.Get(t.Context(), c.Leader(), "nightly")
				if err != nil || status.Counts != (jobs.Counts{Succeeded: 1}) || ticks.Load() < 27 {
					t.Errorf("%d of 30 ticks ran, and the nightly job has the totals %+v; error: %v", ticks.Load(), status.Counts, err)
				}
			})
		})
	}
}
