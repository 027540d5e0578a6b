package replication

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/internal/node/host"
	"github.com/raftlease/raftlease/lease"
)

// The last node is distant, slow or both.
var (
	distant        = layout{distance: 35 * ms, slowWrite: ms, fastWrite: ms}
	slow           = layout{slowWrite: 40 * ms, fastWrite: ms}
	distantAndSlow = layout{distance: 150 * ms, slowWrite: 40 * ms, fastWrite: ms}
)

// G9 under sustained load. Each row applies the load, and then measures one thing while the load continues. The job on
// n1 must keep its lease, unless n1 itself stops.
func TestUnequalMembers_UnderLoad(t *testing.T) {
	const s = time.Second
	standby, farthest, narrow, instant, fastTiming := distantAndSlow, distantAndSlow, distant, distantAndSlow, distant
	standby.standbys, farthest.distance, narrow.bandwidth, instant.fastWrite = 1, 300*ms, 64<<10, 0
	fastTiming.configure = func(_ int, cfg *raftlease.Config, _ *host.Host) { cfg.Timing = raftlease.TimingFast }
	locks, manyLocks := load{entriesPerSecond: 600}, load{entriesPerSecond: 5000}
	// That is more than the voter can follow. The leader's log still bounds what a failover has to send.
	flood := load{150, 60 << 10}
	for _, tc := range []struct {
		name    string
		layout  layout
		load    load
		warmUp  time.Duration
		measure func(*loadedCluster) time.Duration
		limit   time.Duration
	}{
		{"distant/leader crashes after a minute", distant, locks, time.Minute, crashOf(0), 2 * s},
		{"distant/near follower crashes", distant, locks, 8 * s, crashOf(1), s},
		{"distant/leader stops in order", distant, locks, 8 * s, stopLeader, s},
		{"distant/transfer", distant, locks, 8 * s, transferToLast, s},
		{"TimingFast/leader crashes", fastTiming, locks, 8 * s, crashOf(0), 2 * s},
		{"TimingFast/restart", fastTiming, locks, 4 * s, restartLast(10 * s), 4 * s},
		{"slow/leader crashes", slow, load{entriesPerSecond: 800}, 8 * s, crashOf(0), 2 * s},
		{"both/leader crashes", distantAndSlow, locks, 4 * s, crashOf(0), 4 * s},
		{"both/transfer", distantAndSlow, locks, 4 * s, transferToLast, 3 * s},
		{"both/restart", distantAndSlow, locks, 4 * s, restartLast(s), 8 * s},
		{"both/join", distantAndSlow, locks, 4 * s, replaceLast, 20 * s},
		{"both/rolling restart", distantAndSlow, locks, 4 * s, rollingRestart, 4 * s},
		{"300 ms/leader crashes", farthest, locks, 8 * s, crashOf(0), 9400 * ms},
		{"5,000 entries/leader crashes", instant, manyLocks, 4 * s, crashOf(0), 4 * s},
		{"5,000 entries/join", instant, manyLocks, s, replaceLast, 20 * s},
		{"standby/watch", standby, locks, 4 * s, watchOnLast, s},
		{"standby/job", standby, locks, 4 * s, startJobOnLast, 2 * s},
		{"2 MB/restart after a compaction", distantAndSlow, load{250, 8 << 10}, 4 * s, restartAndFollow, 15 * s},
		{"narrow/restart", narrow, load{entriesPerSecond: 300}, 8 * s, restartLast(11 * s), 20 * s},
		{"9 MB/leader crashes", distantAndSlow, flood, 5 * s, crashOf(0), 9400 * ms},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if testing.Short() && (tc.warmUp > 4*s || tc.load != locks) {
				t.Skip("slow: tens of thousands of entries")
			}
			inCluster(t, tc.layout, func(t *testing.T, idle *testCluster) {
				c := idle.startLoad(tc.load)
				time.Sleep(tc.warmUp)
				behind := c.entriesBehind()
				took := tc.measure(c).Round(10 * ms)
				t.Logf("%d entries behind; took %v; %d snapshots installed", behind, took, c.installedSnapshots())
				if took > tc.limit {
					t.Errorf("want at most %v", tc.limit)
				}
				if c.jobLost.Load() {
					t.Error("the job has lost its lease")
				}
				if c.installedSnapshots() > 1 && tc.load != flood {
					t.Error("the member needed a second snapshot, so it does not follow the log")
				}
			})
		})
	}
}

// crashOf measures the time from a crash of one fast voter to a grant on the other.
func crashOf(node int) func(*loadedCluster) time.Duration {
	return func(c *loadedCluster) time.Duration {
		if node == 1 {
			c.stopJob()
		}
		c.caller.Store(int32(1 - node))
		c.crash(node)
		return c.nextGrant(1 - node)
	}
}

// stopLeader measures the first grant after the leader has stopped in order.
func stopLeader(c *loadedCluster) time.Duration {
	c.caller.Store(1)
	c.node(0).Close()
	return c.nextGrant(1)
}

func transferToLast(c *loadedCluster) time.Duration { return c.transfer(c.last) }

// restartLast measures the time until the last node is ready again, which means that it votes and has caught up.
func restartLast(downtime time.Duration) func(*loadedCluster) time.Duration {
	return func(c *loadedCluster) time.Duration {
		c.node(c.last).Close()
		time.Sleep(downtime)
		c.open(c.last)
		return c.timed(c.node(c.last).Ready)
	}
}

// replaceLast is like restartLast, with an empty disk. The new member must then be able to take the leadership.
func replaceLast(c *loadedCluster) time.Duration {
	c.wipe(c.last)
	defer c.transfer(c.last)
	return restartLast(time.Second)(c)
}

// restartAndFollow restarts the last node so late that it needs a snapshot. It then waits for long enough that a node
// which cannot follow needs a second one.
func restartAndFollow(c *loadedCluster) time.Duration {
	took := restartLast(13 * time.Second)(c)
	time.Sleep(12 * time.Second)
	if c.installedSnapshots() == 0 {
		c.t.Error("the member needed no snapshot")
	}
	return took
}

// rollingRestart restarts each node when the one before is ready, and measures the slowest grant in between.
func rollingRestart(c *loadedCluster) (slowest time.Duration) {
	c.stopJob()
	for i := c.last; i >= 0 && !c.t.Failed(); i-- {
		other := 0
		if i == 0 {
			other = 1
		}
		c.caller.Store(int32(other))
		c.node(i).Close()
		slowest = max(slowest, c.nextGrant(other))
		c.open(i)
		c.timed(c.node(i).Ready)
	}
	return slowest
}

var errArrived = errors.New("arrived")

// requireArrival returns nil if err is errArrived.
func requireArrival(err error) error {
	if errors.Is(err, errArrived) {
		return nil
	}
	return fmt.Errorf("ended early: %v", err)
}

// watchOnLast measures the time from a grant until a watch on the last node shows it.
func watchOnLast(c *loadedCluster) time.Duration {
	after := c.node(c.last).Status().AppliedIndex
	return c.timed(func(ctx context.Context) error {
		if _, err := c.node(0).Acquire(ctx, "watched", "caller", time.Hour); err != nil {
			return err
		}
		return requireArrival(c.node(c.last).Watch(ctx, "watched", after, func(lease.Event) error { return errArrived }))
	})
}

// startJobOnLast measures the time until a job starts on the last node.
func startJobOnLast(c *loadedCluster) (took time.Duration) {
	began := time.Now()
	c.timed(func(ctx context.Context) error {
		return requireArrival(lease.Run(ctx, c.node(c.last), quietJob("second"), func(context.Context, lease.Grant) error {
			took = time.Since(began)
			return errArrived
		}))
	})
	return took
}
