package jobs_test

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/hosted"
	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/transport/secure"
)

// stopAllDuringRuns runs the job "job" on each node, closes them all during a run, and checks the time that this takes. The function
// needs the given time to stop.
func stopAllDuringRuns(t *testing.T, nodes map[string]*raftlease.Node, kind string, cleanup time.Duration, closeNode func(id string)) {
	var running sync.WaitGroup
	for _, n := range nodes {
		r := jobs.New(n, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		kindsOfJob[kind](r, func(ctx context.Context, _ *jobs.Run) error {
			<-ctx.Done()
			time.Sleep(cleanup)
			return nil
		})
		running.Go(func() { _ = r.Run(t.Context()) })
	}
	time.Sleep(70 * time.Second)
	began := time.Now()
	for id := range nodes {
		running.Go(func() { closeNode(id) })
	}
	if running.Wait(); time.Since(began) >= 10*time.Second {
		t.Errorf("the stop took %v", time.Since(began))
	}
}

func wantOneInterruption(t *testing.T, store jobs.Store) {
	t.Helper()
	status, err := jobs.Get(t.Context(), store, "job")
	if err != nil || status.Counts != (jobs.Counts{Interrupted: 1}) || status.Holder != "" {
		t.Errorf("the job has the totals %+v and the holder %q, want one interruption and none; error: %v", status.Counts, status.Holder, err)
	}
}

func forEachStoppingJob(t *testing.T, test func(t *testing.T, kind string, cleanup time.Duration)) {
	for _, kind := range []string{jobs.KindCron, jobs.KindLoop, jobs.KindStartup} {
		for _, cleanup := range []time.Duration{0, 2 * time.Second} {
			if !testing.Short() || (kind == jobs.KindLoop && cleanup > 0) {
				t.Run(fmt.Sprint(kind, "/", cleanup), func(t *testing.T) { test(t, kind, cleanup) })
			}
		}
	}
}

func TestShutdown_FoundersThatStopTogetherRecordNoCrash(t *testing.T) {
	forEachStoppingJob(t, func(t *testing.T, kind string, cleanup time.Duration) {
		nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
			stopAllDuringRuns(t, c.Nodes, kind, cleanup, func(id string) { c.Nodes[id].Close() })
			for id := range c.Nodes {
				c.Start(id)
			}
			wantOneInterruption(t, c.Leader())
		})
	})
}

func TestShutdown_ReplicasThatLeaveTogetherSaveTheOutcome(t *testing.T) {
	forEachStoppingJob(t, func(t *testing.T, kind string, cleanup time.Duration) {
		nodetest.InReplicas(t, func(t *testing.T, s *nodetest.Replicas) {
			secret := secure.New() // without one, a service saves no copy of its data
			start := func(id string) *raftlease.Node {
				s.Places[id] = s.Memory.Start(id)
				config := raftlease.Config{ID: id, Dir: id, Listen: id + ":7400", Cluster: cluster.Recorded(s.Places[id]), Secret: secret, Logger: nodetest.Logger(t)}
				on := host.Machine(filepath.Join(s.Dir, id))
				on.Network, on.Holder = s.Network.Host(id), clock.VirtualTime{}
				n, err := hosted.Open(config, on)
				if err != nil {
					t.Fatal(err)
				}
				s.Nodes[id] = n
				return n
			}
			for _, id := range []string{"a", "b", "c"} {
				start(id)
			}
			s.Ready()
			s.AwaitVoters(3)
			stopAllDuringRuns(t, s.Nodes, kind, cleanup, func(id string) {
				s.Places[id].SetLeaving(true)
				s.Nodes[id].Close()
				s.Places[id].End()
			})
			clear(s.Nodes)
			next := start("next")
			time.Sleep(time.Minute)
			wantOneInterruption(t, next)
		})
	})
}

// A run's Timeout is a deadline too, but its replica is not stopping.
func TestShutdown_OneReplicaDoesNotWaitForARunWithATimeout(t *testing.T) {
	nodetest.InCluster(t, func(t *testing.T, c *nodetest.Cluster) {
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		leader, started := c.Leader(), make(chan struct{}, 1)
		r := jobs.New(leader, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
		r.Cron("job", "* * * * *", func(context.Context, *jobs.Run) error {
			started <- struct{}{}
			time.Sleep(6 * time.Second)
			return nil
		}, jobs.Options{Timeout: 7 * time.Second})
		running.Go(func() { _ = r.Run(ctx) })
		<-started
		time.Sleep(200 * time.Millisecond)
		for _, n := range c.Nodes {
			if n == leader {
				continue
			}
			began := time.Now()
			if n.Close(); time.Since(began) > 2*time.Second {
				t.Errorf("Close took %v, although no other replica is stopping", time.Since(began))
			}
			return
		}
	})
}
