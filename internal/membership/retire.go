package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
)

// retireTimeout bounds the last write of the record, which only shortens the next cluster's wait.
const retireTimeout = 3 * time.Second

// Retire records the end of the cluster if this server was its only voter and leaves for good. The
// next cluster then waits only for the leases that are still live, and not at all without one.
// r must be closed, so that nothing more is granted.
//
// Registry.Leaving may be wrong about the disk. So the disk first notes that the record was lowered,
// and a process that starts with it raises the record again before it takes part (see reopen).
func (m *Membership) Retire(r *replica.Replica) {
	m.mu.Lock()
	final := m.leavingForGood
	m.mu.Unlock()
	if !final || !m.allSupport(raftstore.LevelRecord) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), retireTimeout)
	defer cancel()
	m.logRetryable("record the end of the cluster", m.recordRetirement(ctx, r))
}

func (m *Membership) recordRetirement(ctx context.Context, r *replica.Replica) error {
	longest, next, current := r.Remains()
	registry := m.cfg.Cluster.Registry()
	record, err := registry.Load(ctx)
	// The record names every server that can win an election, also during a change of the voters.
	// It may have been set back, so this server's log has to agree.
	sole := len(record.Voters) == 1 && len(record.Voters[0]) == 1 && record.Voters[0][0].Server == m.Self()
	if err != nil || !current || record.Cluster != m.Cluster() || !sole || len(m.voters()) != 1 {
		return err
	}
	err = m.ids.update(func(id *raftstore.Identity) bool {
		id.Retired = max(record.TTL, minRecordedTTL)
		return true
	})
	if err != nil {
		return err
	}
	last := record
	last.TTL, last.Token, last.Change = longest, next, record.Change+1
	return registry.Swap(ctx, record, last)
}

// undoRetirement raises the recorded TTL and token again for a retired data directory that has returned. It reports
// whether the server may start Raft.
func (m *Membership) undoRetirement(ctx context.Context) (bool, error) {
	id, registry := m.ids.identity(), m.cfg.Cluster.Registry()
	if id.Retired == 0 || registry == nil {
		return true, nil
	}
	if !m.mayAsk(&m.loadThrottle) {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	record, err := registry.Load(ctx)
	if err == nil && record.Cluster == id.Cluster {
		open := record
		open.TTL, open.Token, open.Change = max(record.TTL, id.Retired), m.reserveTokens(0, tokenBound(record)), record.Change+1
		err = registry.Swap(ctx, record, open)
	}
	if err != nil {
		m.waitFor(fmt.Sprintf("the cluster record marks this cluster as stopped and cannot be updated: %v", err))
		return false, nil
	}
	return true, m.ids.update(func(id *raftstore.Identity) bool {
		id.Retired = 0
		return true
	})
}
