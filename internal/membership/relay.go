package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/raftstore"
)

// maxRelays is how many members a leader tries as relays. It bounds the extra load on a registry that is down.
const maxRelays = 3

// swapFunc replaces one particular record by compare-and-swap, as cluster.Registry.Swap does.
type swapFunc func(ctx context.Context, to cluster.Record) error

// loadOrRelay reads the record for the leader, and returns a function that replaces it by the same route. If the
// registry rejects this node, it goes through the newest members instead. After a change of credentials only the new
// replicas can write the record, and none of them gets a vote, let alone the leadership, before it is written.
func (m *Membership) loadOrRelay(ctx context.Context) (cluster.Record, swapFunc, error) {
	registry := m.cfg.Cluster.Registry()
	record, err := registry.Load(ctx)
	if err == nil {
		return record, func(ctx context.Context, to cluster.Record) error { return registry.Swap(ctx, record, to) }, nil
	}
	relays := slices.DeleteFunc(m.Members(), func(s Member) bool {
		return s.Disk == m.Self() || s.Reads < raftstore.LevelRecord || m.Silent(s.Disk) > 0
	})
	slices.Reverse(relays)
	for _, s := range relays[:min(len(relays), maxRelays)] {
		record, relayErr := m.cfg.Calls.Record(ctx, s.Disk, nil)
		if relayErr == nil {
			return record, func(ctx context.Context, to cluster.Record) error {
				_, err := m.cfg.Calls.Record(ctx, s.Disk, &Swap{From: record, To: to})
				return err
			}, nil
		}
		m.logRetryable("read the cluster record through a member", relayErr)
	}
	return cluster.Record{}, nil, err
}

// Swap holds the arguments of cluster.Registry.Swap.
type Swap struct{ From, To cluster.Record }

// RelayRecord is the receiver's side of Calls.Record. It returns only a record that names this cluster, so that a
// member with a wrong registry setting cannot make the leader neglect the real record.
func (m *Membership) Record(ctx context.Context, swap *Swap) (cluster.Record, error) {
	registry := m.cfg.Cluster.Registry()
	if registry == nil {
		return cluster.Record{}, errors.New("this node has no registry")
	}
	if swap != nil {
		return swap.To, registry.Swap(ctx, swap.From, swap.To)
	}
	record, err := registry.Load(ctx)
	if err == nil && record.Cluster != m.Cluster() {
		err = fmt.Errorf("this node's record names cluster %q", record.Cluster)
	}
	return record, err
}
