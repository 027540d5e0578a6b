package node

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/testkit/nodetest"
	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
)

// workLog records when each unit of work was done.
type workLog struct {
	t *testing.T

	mu       sync.Mutex
	running  map[string]bool
	lastDone map[string]time.Time
	longest  time.Duration // the longest time for which a unit has waited
}

func (l *workLog) record(unit string, running bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if running && l.running[unit] {
		l.t.Errorf("G1: %s runs twice", unit)
	}
	if last, ok := l.lastDone[unit]; ok && running {
		l.longest = max(l.longest, time.Since(last))
	}
	l.running[unit], l.lastDone[unit] = running, time.Now()
}

func (l *workLog) work(ctx context.Context, run *jobs.Run) error {
	unit := fmt.Sprint(run.Name, " ", run.Shard)
	l.record(unit, true)
	defer l.record(unit, false)
	if run.Kind != jobs.KindCron {
		<-ctx.Done()
	}
	return nil
}

// longestJobWait runs a loop, shards and a cron job on three replicas, of which first has the loop. It returns the longest
// time for which any of them did not run, up to 40 s after fault has returned, and the number of runners that have failed.
func longestJobWait(t *testing.T, diskTimeout time.Duration, first string, fault func(stallCluster)) (longest time.Duration, failed int) {
	inStallCluster(t, nodetest.ABC, func(cfg *raftlease.Config) { cfg.DiskTimeout = diskTimeout }, func(t *testing.T, c stallCluster) {
		l := &workLog{t: t, running: map[string]bool{}, lastDone: map[string]time.Time{}}
		ctx, cancel := context.WithCancel(t.Context())
		var runners sync.WaitGroup
		defer runners.Wait()
		defer cancel()
		results := make(chan error, len(c.Nodes))
		for id, n := range c.Nodes {
			r := jobs.New(n, jobs.Config{Logger: slog.New(slog.DiscardHandler)})
			r.Loop("loop", l.work)
			r.Shards("shards", 6, l.work)
			r.Cron("cron", "@every 2s", l.work)
			runners.Go(func() {
				if id != first {
					time.Sleep(time.Second)
				}
				results <- r.Run(ctx)
			})
		}
		time.Sleep(30 * time.Second)
		fault(c)
		time.Sleep(40 * time.Second)
		l.mu.Lock()
		defer l.mu.Unlock()
		for unit, last := range l.lastDone {
			if !l.running[unit] && time.Since(last) > 3*time.Second {
				t.Errorf("%s has not run for %v", unit, time.Since(last))
			}
		}
		if len(l.lastDone) != 8 {
			t.Errorf("got %v, want 8 units of work", l.lastDone)
		}
		longest, failed = l.longest, len(results)
	})
	return longest, failed
}

// No job waits longer for a stalled replica than for one that DiskTimeout has stopped. At worst, the replica has just
// acquired the lease of the cron job. The next run then waits for its period and the TTL, and if the replica led, for the
// next leader.
func TestStall_JobsWaitNoLongerThanAfterAStop(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const untilExpiry = 2*time.Second + lease.DefaultTTL + 2*time.Second
	for id, limit := range map[string]time.Duration{"a": withdrawalTime + untilExpiry, "b": untilExpiry} {
		for name, tc := range map[string]struct {
			diskTimeout, length time.Duration
			times, wantFailed   int
		}{
			"stops":             {4 * time.Second, 8 * time.Second, 1, 1}, // the first write comes up to a period late
			"stalls repeatedly": {0, 6 * time.Second, 4, 0},
			"stalls for long":   {0, 30 * time.Second, 1, 0},
			"never returns":     {0, 70 * time.Second, 1, 1},
		} {
			t.Run(id+" "+name, func(t *testing.T) {
				longest, failed := longestJobWait(t, tc.diskTimeout, id, func(c stallCluster) {
					for range tc.times {
						resume := c.stall(id)
						time.Sleep(tc.length)
						resume()
						time.Sleep(time.Second)
					}
				})
				if longest > limit || failed != tc.wantFailed {
					t.Errorf("a job waited %v and %d runners failed, want at most %v and %d", longest, failed, limit, tc.wantFailed)
				}
			})
		}
	}
}

func TestStall_JobsResumeAfterAllDisksHaveStalled(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	_, failed := longestJobWait(t, 0, "a", func(c stallCluster) {
		resume := c.stall(nodetest.ABC...)
		time.Sleep(20 * time.Second)
		resume()
	})
	if failed > 0 {
		t.Errorf("%d runners have failed", failed)
	}
}
