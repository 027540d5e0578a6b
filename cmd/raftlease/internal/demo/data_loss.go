package demo

import (
	"context"
	"fmt"
	"os"
	"slices"
)

// maxRestores limits how often the database is restored. Holders overlap only until the first one renews, and on a
// stalled machine the other worker can miss that second.
const maxRestores = 5

// runDataLoss makes one node and the SQL database forget the current grants, by restoring their backups.
func (d *director) runDataLoss(ctx context.Context) error {
	d.narrator.printHeading(4, "Data loss: a store loses its latest writes",
		"One Raft node and then the SQL database go back to a backup from before scenario 2, which lacks the current grant.",
		"A database that fails over to a lagging replica loses writes in the same way.")
	holder, err := d.prepareScenario(ctx, true)
	if err != nil {
		return err
	}
	ledger := &d.clusterGroup.ledger
	ledger.loss = dataLoss{holder.node, holder.token, now()}
	victim := d.backedUpNodes[slices.IndexFunc(d.backedUpNodes, func(id string) bool { return id != holder.node })]
	if err := d.rollBackNode(ctx, victim, holder.token); err != nil {
		return err
	}
	if err := d.rollBackDatabase(ctx); err != nil {
		return err
	}
	if err := d.waitUntil(ctx, "the holder has outlasted the TTL or stopped", func() bool {
		return ledger.checkLossOnRaft().Passed || ledger.findTenure(holder.node, holder.token).stoppedAt != 0
	}); err != nil {
		return err
	}
	if ledger.checkLossOnRaft().Passed {
		d.narrator.announce("kept", holder.node, holder.token, "on Raft, the job never stopped: the other two nodes still had the grant")
	}
	return nil
}

// rollBackNode restarts a node from its backup, and waits until it knows of the grant with token again.
func (d *director) rollBackNode(ctx context.Context, id string, token uint64) error {
	node := d.killNode(id)
	if err := d.waitUntil(ctx, "node "+id+" has exited", func() bool { return node.exited }); err != nil {
		return err
	}
	if err := restoreDirectory(d.nodeDir(id)); err != nil {
		return fmt.Errorf("restore the backup of node %s: %w", id, err)
	}
	if err := d.startNode(id); err != nil {
		return err
	}
	d.narrator.announce("restored", id, 0, "killed, and restarted with an old copy of its data directory")
	node = d.clusterGroup.members[id]
	node.rolledBack = true
	caughtUp := func() bool { return d.clusterGroup.members[id].state.NextToken > token }
	// The peers usually notice an old copy. If they do not, the leader sends the missing entries.
	if err := d.waitUntil(ctx, "node "+id+" rejects the copy or catches up", func() bool { return node.exited || caughtUp() }); err != nil {
		return err
	}
	if node.exited {
		d.pageProxy.markUnavailable(id)
		if err := os.RemoveAll(d.nodeDir(id)); err != nil {
			return err
		}
		if err := d.startNode(id); err != nil {
			return err
		}
		d.narrator.announce("started", id, 0, "learned from its peers that the copy is outdated, and exited; restarted with an empty directory")
	}
	if err := d.waitUntil(ctx, "node "+id+" has caught up", caughtUp); err != nil {
		return err
	}
	d.narrator.announce("back", id, 0, "received the lost writes from the leader")
	return nil
}

// rejectedItsBackup reports whether a node has exited because rollBackNode gave it an outdated data directory.
func (c *process) rejectedItsBackup() bool {
	return c.rolledBack && c.exited && c.refused
}

// rollBackDatabase restores the database's backup, and waits until the holder has noticed that its grant is gone.
func (d *director) rollBackDatabase(ctx context.Context) error {
	g := d.sqlGroup
	g.printEvents = true
	defer func() { g.printEvents = false }()
	for range maxRestores {
		holder, err := d.waitForRenewal(ctx, g)
		if err != nil {
			return err
		}
		g.ledger.loss = dataLoss{holder.node, holder.token, now()}
		g.ledger.findTenure(holder.node, holder.token).forgotten = true
		if err := restoreDatabase(ctx, d.databaseFile()); err != nil {
			return fmt.Errorf("restore the backup of the SQL database: %w", err)
		}
		d.narrator.announce("restored", holder.node, holder.token, "holds the SQL lease while the database is restored from its backup")
		if err := d.waitForJobEnd(ctx, g, holder); err != nil {
			return err
		}
		if check := g.ledger.checkLossOnSQL(); check.Passed {
			d.narrator.announce("overlap", holder.node, holder.token, "on SQL, %s", check.Evidence)
			break
		}
	}
	return nil
}
