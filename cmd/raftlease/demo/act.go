package demo

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/raftlease/raftlease/client"
)

// breath is how long the job ticks between two events, so that it can be seen.
const breath = 1200 * time.Millisecond

// prologue starts three nodes and waits until one holds the lease.
func (d *director) prologue(ctx context.Context) error {
	for _, id := range nodes {
		if err := d.listen(id); err != nil {
			return err
		}
	}
	for _, id := range nodes {
		if err := d.startNode(id); err != nil {
			return err
		}
	}
	for _, id := range tableWorkers {
		if err := d.launch(d.table, part{ID: id, Table: filepath.Join(d.dir, "leases.db")}, nil); err != nil {
			return err
		}
	}
	return d.settled(ctx)
}

// settled waits until all nodes follow one leader and the holder of the lease ticks.
func (d *director) settled(ctx context.Context) error {
	return d.until(ctx, "all nodes agree on a leader and a worker holds the lease", func() bool {
		_, ready := d.ready()
		_, held := d.holder()
		return ready && held
	})
}

// crash: the leader, which holds the lease, is killed.
func (d *director) crash(ctx context.Context) error {
	d.say.heading(1, "Crash: the leader is killed while it holds the lease",
		"SIGKILL ends the node and its worker. The lease is not released, so it has to expire.")
	before, err := d.disturb(ctx, true)
	if err != nil {
		return err
	}
	victim := d.cluster.members[before.node]
	victim.killed = true
	d.pages.leaves(before.node)
	victim.kill()
	d.say.say("killed", before.node, before.token, "killed just after a renewal")
	if err := d.takeover(ctx, d.cluster, "crash", "the lease", before); err != nil {
		return err
	}
	ledger := &d.cluster.ledger
	after, _ := ledger.last()
	ledger.known = after.token
	if err := d.startNode(before.node); err != nil {
		return err
	}
	d.say.say("started", before.node, 0, "restarted with its existing data directory")
	again := d.cluster.members[before.node]
	if err := d.until(ctx, "the restarted node has caught up", func() bool {
		_, ok := d.ready()
		return ok && again.state.NextToken > ledger.known
	}); err != nil {
		return err
	}
	ledger.restored = again.state.NextToken
	d.say.say("back", before.node, 0, "caught up; the next token is %d", ledger.restored)
	return d.let(ctx, breath)
}

// freeze: the process of the holder is stopped for longer than its lease, and that
// of the holder on the table too.
func (d *director) freeze(ctx context.Context) error {
	d.say.heading(2, "Freeze: the holder is paused for longer than the TTL",
		"SIGSTOP pauses it, as a debugger or heavy swapping could. For comparison, workers x and y use a SQL table.")
	before, err := d.disturb(ctx, false)
	if err != nil {
		return err
	}
	if err := d.stop(d.cluster, before, "frozen just after a renewal"); err != nil {
		return err
	}
	d.table.told = true
	onTable, err := d.renewal(ctx, d.table) // its holder has no lock on the database then
	if err != nil {
		return err
	}
	if err := d.stop(d.table, onTable, "frozen too, while it holds the SQL lease"); err != nil {
		return err
	}
	if err := d.takeover(ctx, d.cluster, "freeze", "the lease", before); err != nil {
		return err
	}
	if err := d.takeover(ctx, d.table, "freeze", "the SQL lease", onTable); err != nil {
		return err
	}
	if err := d.let(ctx, breath); err != nil {
		return err
	}

	d.say.say("thawed", before.node, before.token, "resumed in the middle of its job")
	if err := d.resume(ctx, d.cluster, before); err != nil {
		return err
	}
	if err := d.resume(ctx, d.table, onTable); err != nil {
		return err
	}
	d.say.say("same", onTable.node, onTable.token, "same result with SQL: with any store, only the fencing token stops a stale write")
	d.table.told = false
	return d.let(ctx, breath)
}

// isolate: the leader, which holds the lease, is cut off the network.
func (d *director) isolate(ctx context.Context) error {
	d.say.heading(3, "Network partition: the leader is isolated while it holds the lease",
		"All of its traffic is blocked. Without a majority, it must not renew its own lease.")
	before, err := d.disturb(ctx, true)
	if err != nil {
		return err
	}
	cutOff := d.cluster.members[before.node]
	d.pages.leaves(before.node)
	cutOff.order(order{Do: orderCut})
	d.say.say("cut", before.node, before.token, "partitioned from the other nodes just after a renewal")
	if err := d.takeover(ctx, d.cluster, "partition", "the lease", before); err != nil {
		return err
	}
	if err := d.ended(ctx, d.cluster, before); err != nil {
		return err
	}
	if err := d.let(ctx, breath); err != nil {
		return err
	}
	cutOff.order(order{Do: orderHeal})
	d.pages.returns(before.node)
	d.say.say("healed", before.node, 0, "reconnected")
	if err := d.settled(ctx); err != nil {
		return err
	}
	d.say.say("back", before.node, 0, "rejoined the cluster; the leader is node %s", cutOff.state.Leader)
	return d.let(ctx, breath)
}

// disturb prepares an act: it has the holder lead, or not lead, and waits until
// it has just renewed. It returns the tenure as it is then.
func (d *director) disturb(ctx context.Context, leads bool) (tenure, error) {
	if err := d.settled(ctx); err != nil {
		return tenure{}, err
	}
	leader, _ := d.ready()
	if t, _ := d.holder(); (leader == t.node) != leads {
		to := t.node
		if !leads {
			to = nodes[(slices.Index(nodes, t.node)+1)%len(nodes)]
		}
		d.say.say("transfer", leader, 0, "transferring leadership to node %s for this scenario; the lease is not affected", to)
		if err := d.transfer(ctx, to); err != nil {
			return t, err
		}
	}
	if err := d.let(ctx, breath); err != nil {
		return tenure{}, err
	}
	return d.renewal(ctx, d.cluster)
}

func (d *director) transfer(ctx context.Context, to string) error {
	c, err := client.Dial(slices.Collect(maps.Values(d.peers))...)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, err := c.Transfer(ctx, to); err != nil {
		return err
	}
	return d.until(ctx, "all nodes follow node "+to, func() bool {
		leader, ok := d.ready()
		return ok && leader == to
	})
}

// renewal waits until the group's lease has just been renewed. After a slow renewal
// the next one may be under way, and a holder that is frozen then keeps the table
// locked.
func (d *director) renewal(ctx context.Context, g *group) (tenure, error) {
	var before, t tenure
	err := d.until(ctx, "the holder renews its lease", func() bool {
		before = t
		t, _ = g.ledger.last()
		return t.token == before.token && t.until > before.until && now()-t.renewed() < ttl/6
	})
	return t, err
}

// takeover waits until another worker of the group has its lease, and notes how
// long that took.
func (d *director) takeover(ctx context.Context, g *group, act, lease string, before tenure) error {
	var after tenure
	err := d.until(ctx, "another worker acquires "+lease, func() bool {
		after, _ = g.ledger.last()
		return after.token != before.token
	})
	if err != nil {
		return err
	}
	took := after.from - g.ledger.find(before.node, before.token).renewed()
	g.ledger.takeovers = append(g.ledger.takeovers, takeover{act, took})
	d.say.say("takeover", after.node, after.token, "took over %s %v after the last renewal of token %d", lease, ms(took), before.token)
	return nil
}

// stop freezes the holder of t.
func (d *director) stop(g *group, t tenure, text string) error {
	d.pages.leaves(t.node)
	if err := g.members[t.node].cmd.Process.Signal(freeze); err != nil {
		return fmt.Errorf("freeze node %s: %w", t.node, err)
	}
	d.say.say("frozen", t.node, t.token, "%s", text)
	return nil
}

// resume thaws the holder of t, waits until it has noticed that its grant is over,
// and has it write as if it had not.
func (d *director) resume(ctx context.Context, g *group, t tenure) error {
	holder, thawed := g.members[t.node], now()
	if err := holder.cmd.Process.Signal(thaw); err != nil {
		return fmt.Errorf("resume node %s: %w", t.node, err)
	}
	d.pages.returns(t.node)
	if err := d.ended(ctx, g, t); err != nil {
		return err
	}
	g.ledger.noticed, g.ledger.thawed = g.ledger.find(t.node, t.token).ended-thawed, true
	d.say.say("noticed", t.node, t.token, "detected the expiry on its own clock %v after resuming; now tries a stale write", ms(g.ledger.noticed))
	holder.order(order{Do: orderLate, Token: t.token})
	return d.until(ctx, "the resource responds to the stale write", func() bool {
		return slices.ContainsFunc(g.ledger.writes, func(w written) bool { return w.late && w.token == t.token })
	})
}

func (d *director) ended(ctx context.Context, g *group, t tenure) error {
	return d.until(ctx, "the former holder stops its job", func() bool { return g.ledger.find(t.node, t.token).ended != 0 })
}
