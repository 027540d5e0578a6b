package jobs_test

import (
	"bytes"
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// withStoppingRun calls f while the only runner of a cluster is shutting down, and its run of "report" holds the lease
// report/.end. finish lets the run succeed, and waits for the runner.
func withStoppingRun(t *testing.T, f func(t *testing.T, node *raftlease.Node, finish func())) {
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		node := c.Start("a")
		c.Ready()
		r := jobs.New(node, jobs.Config{Replica: "r0", ShutdownTimeout: time.Minute, Logger: slog.New(slog.DiscardHandler)})
		started := make(chan struct{})
		r.Cron("report", "* * * * *", func(ctx context.Context, run *jobs.Run) error {
			close(started)
			return workFor(30*time.Second)(ctx, run)
		})
		stop, stopped := runInBackground(r), make(chan struct{})
		<-started
		go func() {
			defer close(stopped)
			stop()
		}()
		finish := func() { <-stopped }
		defer finish()
		time.Sleep(time.Second)
		if _, err := node.Get(t.Context(), "report/.end"); err != nil {
			t.Fatal(err)
		}
		f(t, node, finish)
	})
}

func wantLeaseNames(t *testing.T, store jobs.Store, want ...string) {
	t.Helper()
	records, err := store.List(nodetest.Context(t), "")
	var got []string
	for _, r := range records {
		got = append(got, r.Name)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the store has the leases %q, want %q; error: %v", got, want, err)
	}
}

// The metrics count the outcomes and expiries that the history shows.
func TestEndingLease_IsNoJobAndLeavesNoOutcome(t *testing.T) {
	withStoppingRun(t, func(t *testing.T, node *raftlease.Node, finish func()) {
		if all, err := jobs.List(t.Context(), node, ""); err != nil || len(all) != 1 || all[0].Name != "report" {
			t.Errorf("the jobs are %+v; error: %v", all, err)
		}
		finish()
		wantLeaseNames(t, node, "report", "report/.job")
		history, err := node.History(t.Context(), "report/.end", time.Hour)
		if err != nil || len(history) != 1 || history[0].End != "released" || history[0].Outcome != "" {
			t.Errorf("the history is %+v, want one release without an outcome; error: %v", history, err)
		}
	})
}

func TestEndingLease_IsNotRestoredFromABackup(t *testing.T) {
	var backup bytes.Buffer
	withStoppingRun(t, func(t *testing.T, node *raftlease.Node, _ func()) {
		if err := node.SaveSnapshot(t.Context(), &backup); err != nil {
			t.Fatal(err)
		}
	})
	nodetest.InMemory(t, nodetest.ABC[:1], func(t *testing.T, c *nodetest.Cluster) {
		sleepUntil(30 * 365 * day) // a restored cluster takes its tokens from the clock, and 2000 is too early for that
		if _, err := raftlease.RestoreSnapshot(c.Config("a").Dir, &backup, time.Minute); err != nil {
			t.Fatal(err)
		}
		node := c.Start("a")
		time.Sleep(2 * time.Minute)
		wantLeaseNames(t, node, "report", "report/.job")
	})
}

// refusesEndingLease is a store whose quota or access rules refuse the lease JOB/.end.
type refusesEndingLease struct{ jobs.Store }

func (s refusesEndingLease) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	if name == "hourly/.end" {
		return lease.Grant{}, lease.ErrUnavailable
	}
	return s.Store.Acquire(ctx, name, owner, ttl)
}

func TestEndingLease_ARefusalDoesNotAffectTheRun(t *testing.T) {
	withService(t, func(t *testing.T, s *service) {
		s.wrap = func(store jobs.Store) jobs.Store { return refusesEndingLease{store} }
		s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("hourly", "@hourly", workFor(3*time.Second)) })
		sleepUntil(time.Hour + time.Second)
		began := time.Now()
		s.stopAll()
		if took := time.Since(began); took > 2500*time.Millisecond {
			t.Errorf("the stop took %v", took)
		}
		s.wantStatus("hourly", "idle {1 0 0 0 0}")
		s.wantNoWarnings()
	})
}

// withGuarantee is a store that reports another guarantee.
type withGuarantee struct {
	jobs.Store
	guarantee lease.Guarantee
}

func (s withGuarantee) Guarantee() lease.Guarantee { return s.guarantee }

// On a SQL store, the lease would cost two writes and leave a row to prune. A wrapper may hide a cluster's Watch.
func TestEndingLease_IsTakenOnlyInACluster(t *testing.T) {
	for guarantee, want := range map[lease.Guarantee][]string{lease.Exclusive: {"announced"}, lease.Eventual: nil} {
		withAndWithoutWatch(t, func(t *testing.T, s *service) {
			s.wrap = func(store jobs.Store) jobs.Store {
				return afterAcquire{withGuarantee{store, guarantee}, func(name string) {
					if name == "hourly/.end" {
						s.recordEvent("announced")
					}
				}}
			}
			s.startReplicas(1, func(r *jobs.Runner, _ string) { r.Cron("hourly", "@hourly", workFor(3*time.Second)) })
			sleepUntil(time.Hour + time.Second)
			s.stopAll()
			s.wantEvents(want...)
		})
	}
}
