package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftlease/raftlease/cluster"
)

// maxRelays is how many members a leader tries as relays. It bounds the extra load on a registry that is down.
const maxRelays = 3

// Swap holds the arguments of cluster.Registry.Swap.
type Swap struct{ From, To cluster.Record }

// swapFunc replaces one particular record by compare-and-swap, as cluster.Registry.Swap does.
type swapFunc func(ctx context.Context, to cluster.Record) error

// directSwap returns a swapFunc that replaces the record from by calling the registry directly, without a relay.
func (k *recordKeeper) directSwap(from cluster.Record) swapFunc {
	return func(ctx context.Context, to cluster.Record) error {
		return k.cfg.Cluster.Registry().Swap(ctx, from, to)
	}
}

// loadOrRelay loads the cluster record for the leader, and returns a function that replaces it by the same route. If
// this node cannot load from the registry, it relays the requests through the newest members. That is needed after a
// change of credentials: only the new replicas can write the record, and none of them can become a voter or the leader
// until it is written.
func (k *recordKeeper) loadOrRelay(ctx context.Context) (cluster.Record, swapFunc, error) {
	record, err := k.cfg.Cluster.Registry().Load(ctx)
	if err == nil {
		return record, k.directSwap(record), nil
	}
	relays := slices.DeleteFunc(k.roster.members(), func(s Member) bool {
		return s.ID == k.ids.serverID() || k.roster.silentFor(s.ID) > 0
	})
	slices.Reverse(relays)
	for _, s := range relays[:min(len(relays), maxRelays)] {
		record, relayErr := k.cfg.Calls.Record(ctx, s.ID, nil)
		if relayErr == nil {
			return record, func(ctx context.Context, to cluster.Record) error {
				_, err := k.cfg.Calls.Record(ctx, s.ID, &Swap{From: record, To: to})
				return err
			}, nil
		}
		k.cfg.logRetryable("read the cluster record through a member", relayErr)
	}
	return cluster.Record{}, nil, err
}

// relay implements Membership.RelayRecord.
func (k *recordKeeper) relay(ctx context.Context, swap *Swap) (cluster.Record, error) {
	registry := k.cfg.Cluster.Registry()
	if registry == nil {
		return cluster.Record{}, errors.New("this node has no registry")
	}
	if swap != nil {
		return swap.To, registry.Swap(ctx, swap.From, swap.To)
	}
	record, err := registry.Load(ctx)
	if err == nil && record.Cluster != k.ids.clusterID() {
		err = fmt.Errorf("this node's record names cluster %q", record.Cluster)
	}
	return record, err
}
