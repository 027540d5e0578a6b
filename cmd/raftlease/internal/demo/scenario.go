package demo

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/client"
)

// eventPause is how long the job runs between two events, so that a viewer can follow them. Each scenario begins with
// one, so none ends with one.
const eventPause = 1200 * time.Millisecond

// startAll starts the three nodes and the SQL workers, and waits until a node holds the lease.
func (d *director) startAll(ctx context.Context) error {
	if err := d.choosePorts(); err != nil {
		return err
	}
	for _, id := range nodeIDs {
		if err := d.startNode(id); err != nil {
			return err
		}
	}
	for _, id := range sqlWorkerIDs {
		if err := d.launch(d.sqlGroup, childConfig{ID: id, Table: d.databaseFile()}, nil); err != nil {
			return err
		}
	}
	return d.waitUntilStable(ctx)
}

// waitUntilStable waits until all nodes follow one leader and the holder is writing.
func (d *director) waitUntilStable(ctx context.Context) error {
	return d.waitUntil(ctx, "all nodes agree on a leader and a worker holds the lease", func() bool {
		_, ready := d.agreedLeader()
		_, held := d.activeHolder()
		return ready && held
	})
}

// runCrash kills the leader while it holds the lease.
func (d *director) runCrash(ctx context.Context) error {
	lines := []string{killMethod + " ends the node and its worker. The lease is not released, so it has to expire."}
	if inheritsListener {
		lines = append(lines,
			"The demo keeps the dead node's port open, so the others need a second of silence to detect the crash.",
			"Normally the port refuses connections, and a new leader serves after about 45 ms.")
	}
	d.narrator.printHeading(1, "Crash: the leader is killed while it holds the lease", lines...)
	before, err := d.prepareScenario(ctx, true)
	if err != nil {
		return err
	}
	d.killNode(before.node)
	d.narrator.announce("killed", before.node, before.token, "killed just after a renewal")
	if err := d.waitForTakeover(ctx, d.clusterGroup, "crash", "the lease", before); err != nil {
		return err
	}
	ledger := &d.clusterGroup.ledger
	after, _ := ledger.lastTenure()
	ledger.lastTokenBeforeRestart = after.token
	if err := d.startNode(before.node); err != nil {
		return err
	}
	d.narrator.announce("started", before.node, 0, "restarted with its existing data directory")
	restarted := d.clusterGroup.members[before.node]
	if err := d.waitUntil(ctx, "the restarted node has caught up", func() bool {
		_, ok := d.agreedLeader()
		return ok && restarted.state.NextToken > ledger.lastTokenBeforeRestart
	}); err != nil {
		return err
	}
	ledger.nextTokenAfterRestart = restarted.state.NextToken
	d.narrator.announce("back", before.node, 0, "caught up; the next token is %d", ledger.nextTokenAfterRestart)
	return nil
}

// runFreeze freezes the holder for longer than the TTL, both on the cluster and on the SQL table.
func (d *director) runFreeze(ctx context.Context) error {
	d.narrator.printHeading(2, "Freeze: the holder is paused for longer than the TTL",
		freezeMethod+" pauses it, as a debugger or heavy swapping could. For comparison, workers x and y use a SQL table.")
	before, err := d.prepareScenario(ctx, false)
	if err != nil {
		return err
	}
	if err := d.freezeHolder(d.clusterGroup, before, "frozen just after a renewal"); err != nil {
		return err
	}
	d.sqlGroup.printEvents = true
	onTable, err := d.waitForRenewal(ctx, d.sqlGroup) // just after a renewal, the holder has no database lock
	if err != nil {
		return err
	}
	if err := d.freezeHolder(d.sqlGroup, onTable, "frozen too, while it holds the SQL lease"); err != nil {
		return err
	}
	if err := d.waitForTakeover(ctx, d.clusterGroup, "freeze", "the lease", before); err != nil {
		return err
	}
	if err := d.waitForTakeover(ctx, d.sqlGroup, "freeze", "the SQL lease", onTable); err != nil {
		return err
	}
	if err := d.runFor(ctx, eventPause); err != nil {
		return err
	}

	d.narrator.announce("thawed", before.node, before.token, "resumed in the middle of its job")
	if err := d.resumeHolder(ctx, d.clusterGroup, before); err != nil {
		return err
	}
	if err := d.resumeHolder(ctx, d.sqlGroup, onTable); err != nil {
		return err
	}
	d.narrator.announce("same", onTable.node, onTable.token, "a freeze affects both stores alike: only the fencing token stops a stale write")
	d.sqlGroup.printEvents = false
	return nil
}

// runPartition isolates the leader from the network while it holds the lease.
func (d *director) runPartition(ctx context.Context) error {
	d.narrator.printHeading(3, "Network partition: the leader is isolated while it holds the lease",
		"All of its traffic is blocked. Without a majority, it must not renew its own lease.")
	before, err := d.prepareScenario(ctx, true)
	if err != nil {
		return err
	}
	isolated := d.clusterGroup.members[before.node]
	d.pageProxy.markUnavailable(before.node)
	isolated.send(childCommand{Do: commandPartition})
	d.narrator.announce("cut", before.node, before.token, "partitioned from the other nodes just after a renewal")
	if err := d.waitForTakeover(ctx, d.clusterGroup, "partition", "the lease", before); err != nil {
		return err
	}
	if err := d.waitForJobEnd(ctx, d.clusterGroup, before); err != nil {
		return err
	}
	if err := d.runFor(ctx, eventPause); err != nil {
		return err
	}
	isolated.send(childCommand{Do: commandHeal})
	d.pageProxy.markAvailable(before.node)
	d.narrator.announce("healed", before.node, 0, "reconnected")
	if err := d.waitUntilStable(ctx); err != nil {
		return err
	}
	d.narrator.announce("back", before.node, 0, "rejoined the cluster; the leader is node %s", isolated.state.Leader)
	return nil
}

// prepareScenario makes the holder's node the leader if holderLeads is set, and a follower otherwise. It then waits for
// a renewal, and returns the holder's tenure.
func (d *director) prepareScenario(ctx context.Context, holderLeads bool) (tenure, error) {
	if err := d.waitUntilStable(ctx); err != nil {
		return tenure{}, err
	}
	leader, _ := d.agreedLeader()
	if t, _ := d.activeHolder(); (leader == t.node) != holderLeads {
		to := t.node
		if !holderLeads {
			to = nodeIDs[(slices.Index(nodeIDs, t.node)+1)%len(nodeIDs)]
		}
		d.narrator.announce("transfer", leader, 0, "transferring leadership to node %s for this scenario; the lease is not affected", to)
		if err := d.transferLeadership(ctx, to); err != nil {
			return t, err
		}
	}
	if err := d.runFor(ctx, eventPause); err != nil {
		return tenure{}, err
	}
	return d.waitForRenewal(ctx, d.clusterGroup)
}

func (d *director) transferLeadership(ctx context.Context, to string) error {
	c, err := client.Dial(slices.Collect(maps.Values(d.peers))...)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if _, err := c.Transfer(ctx, to); err != nil {
		return err
	}
	return d.waitUntil(ctx, "all nodes follow node "+to, func() bool {
		leader, ok := d.agreedLeader()
		return ok && leader == to
	})
}

// waitForRenewal waits until the group's lease has just been renewed, and returns the holder's tenure. The caller then
// freezes the holder, and a freeze during a renewal would leave the SQL table locked. A renewal that is reported late
// is therefore ignored, because the next renewal may already be in flight.
func (d *director) waitForRenewal(ctx context.Context, g *workerGroup) (tenure, error) {
	var before, t tenure
	err := d.waitUntil(ctx, "the holder renews its lease", func() bool {
		before = t
		t, _ = g.ledger.lastTenure()
		return t.token == before.token && t.deadline > before.deadline && now()-t.lastRenewal() < ttl/6
	})
	return t, err
}

// waitForTakeover waits until another worker of the group holds the lease, and records how long that took.
func (d *director) waitForTakeover(ctx context.Context, g *workerGroup, scenario, lease string, before tenure) error {
	var after tenure
	err := d.waitUntil(ctx, "another worker acquires "+lease, func() bool {
		after, _ = g.ledger.lastTenure()
		return after.token != before.token
	})
	if err != nil {
		return err
	}
	took := after.startedAt - g.ledger.findTenure(before.node, before.token).lastRenewal()
	g.ledger.takeovers = append(g.ledger.takeovers, takeover{scenario, took})
	d.narrator.announce("takeover", after.node, after.token, "took over %s %v after the last renewal of token %d", lease, roundToMillisecond(took), before.token)
	return nil
}

// freezeHolder freezes the holder of t.
func (d *director) freezeHolder(g *workerGroup, t tenure, text string) error {
	d.pageProxy.markUnavailable(t.node)
	if err := freeze(g.members[t.node].cmd.Process); err != nil {
		return fmt.Errorf("freeze node %s: %w", t.node, err)
	}
	d.narrator.announce("frozen", t.node, t.token, "%s", text)
	return nil
}

// resumeHolder resumes the holder of t, and waits until it detects that its grant has ended. It then makes the
// holder write with its stale token.
func (d *director) resumeHolder(ctx context.Context, g *workerGroup, t tenure) error {
	holder, resumedAt := g.members[t.node], now()
	if err := resume(holder.cmd.Process); err != nil {
		return fmt.Errorf("resume node %s: %w", t.node, err)
	}
	d.pageProxy.markAvailable(t.node)
	if err := d.waitForJobEnd(ctx, g, t); err != nil {
		return err
	}
	g.ledger.detectionDelay, g.ledger.holderResumed = g.ledger.findTenure(t.node, t.token).stoppedAt-resumedAt, true
	d.narrator.announce("noticed", t.node, t.token, "detected the expiry on its own clock %v after resuming; now tries a stale write", roundToMillisecond(g.ledger.detectionDelay))
	holder.send(childCommand{Do: commandStaleWrite, Token: t.token})
	return d.waitUntil(ctx, "the resource responds to the stale write", func() bool {
		return slices.ContainsFunc(g.ledger.writes, func(w resourceWrite) bool { return w.stale && w.token == t.token })
	})
}

func (d *director) waitForJobEnd(ctx context.Context, g *workerGroup, t tenure) error {
	return d.waitUntil(ctx, "the former holder stops its job", func() bool { return g.ledger.findTenure(t.node, t.token).stoppedAt != 0 })
}
