package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
)

// retireTimeout bounds the final write of the cluster record. That write is optional: it only shortens the next
// cluster's wait.
const retireTimeout = 3 * time.Second

// retire implements Membership.Retire.
//
// Registry.Leaving may be wrong, and the data directory may return. So the server first notes on disk that it is
// lowering the recorded TTL. A process that later starts with this directory raises the TTL again before it starts Raft
// (see undoRetirement).
func (k *recordKeeper) retire(r *replica.Replica) {
	if !k.local.isLeavingForGood() || !k.roster.allSupportLevel(raftstore.LevelRecord) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), retireTimeout)
	defer cancel()
	k.cfg.logRetryable("record the end of the cluster", k.recordRetirement(ctx, r))
}

// recordRetirement lowers the recorded TTL and token to their final values if this server is the only voter.
func (k *recordKeeper) recordRetirement(ctx context.Context, r *replica.Replica) error {
	longestTTL, nextToken, upToDate := r.FinalState()
	registry := k.cfg.Cluster.Registry()
	record, err := registry.Load(ctx)
	if err != nil {
		return err
	}
	// The cluster record names every server that can win an election, even during a change of the voters. But the
	// record may have been rolled back, so this server's log must also show it as the only voter.
	if !upToDate || !namesOnlyVoter(record, k.ids.identity()) || len(k.roster.voters()) != 1 {
		return nil
	}
	err = k.ids.update(func(id *raftstore.Identity) bool {
		id.RetiredTTL = max(record.TTL, minRecordedTTL)
		return true
	})
	if err != nil {
		return err
	}
	final := record
	final.TTL, final.Token, final.Change = longestTTL, nextToken, record.Change+1
	return registry.Swap(ctx, record, final)
}

// namesOnlyVoter reports whether record names the cluster of id, with that server as its only voter.
func namesOnlyVoter(record cluster.Record, id raftstore.Identity) bool {
	return record.Cluster == id.Cluster && len(record.Voters) == 1 && len(record.Voters[0]) == 1 &&
		record.Voters[0][0].Server == id.ServerID
}

// undoRetirement raises the recorded TTL and token again for a retired data directory that has returned. It reports
// whether the server may start Raft.
func (k *recordKeeper) undoRetirement(ctx context.Context) (bool, error) {
	id, registry := k.ids.identity(), k.cfg.Cluster.Registry()
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	record, err := registry.Load(ctx)
	if err == nil && record.Cluster == id.Cluster {
		reopened := record
		reopened.TTL = max(record.TTL, id.RetiredTTL)
		reopened.Token = reserveTokens(0, tokenBound(record), k.cfg.clockToken())
		reopened.Change++
		err = registry.Swap(ctx, record, reopened)
	}
	if err != nil {
		k.waitStatus.set(fmt.Sprintf("the cluster record marks this cluster as stopped and cannot be updated: %v", err))
		return false, nil
	}
	return true, k.ids.update(func(id *raftstore.Identity) bool {
		id.RetiredTTL = 0
		return true
	})
}
