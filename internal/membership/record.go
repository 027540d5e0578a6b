package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
)

const (
	// minRecordedTTL is the lowest TTL in the record of a running cluster. No grant of up to this
	// length waits for the record.
	minRecordedTTL = 30 * time.Second
	// lowerTTLInterval is how often the leader looks whether the recorded TTL can fall. Until then a
	// job with a long TTL can run again without the registry.
	lowerTTLInterval = 5 * time.Minute
	// registryInterval is the time between two questions of one kind to the registry, by a node
	// that waits for an answer.
	registryInterval = 2 * time.Second
	// recordRepairTime is more than a leader needs to write a record again that was deleted or set back.
	recordRepairTime = probeInterval + 3*probeTimeout
	// registryTimeout is for everything that a new server has to ask, once the registry answers.
	registryTimeout = 15 * time.Second
)

// writeVoters stores sets as the voters in the record, as the leader of term. It never overwrites the record of a later
// leader, a later generation or another service. The errors of check are fatal, and all others are transient.
func (m *Membership) writeVoters(ctx context.Context, term uint64, sets ...[]Member) error {
	if m.cfg.Cluster.Registry() == nil {
		return nil
	}
	m.mu.Lock()
	last := m.lastRecord
	m.lastRecord = cluster.Record{}
	m.mu.Unlock()
	// A change of the voters always swaps, and the swap fails unless last is still the record. So
	// the load can be saved, which matters to voters that have seconds left.
	if len(sets) > 1 && last.Cluster == m.Cluster() {
		swap := func(ctx context.Context, to cluster.Record) error {
			return m.cfg.Cluster.Registry().Swap(ctx, last, to)
		}
		err := m.writeOver(ctx, last, swap, term, sets)
		if err == nil {
			return nil
		}
		m.logRetryable("update the cluster record without reading it", err)
	}
	record, swap, err := m.loadOrRelay(ctx)
	if err != nil {
		return err
	}
	return m.writeOver(ctx, record, swap, term, sets)
}

// writeOver is writeVoters for a record that was loaded or written earlier.
func (m *Membership) writeOver(ctx context.Context, record cluster.Record, swap swapFunc, term uint64, sets [][]Member) error {
	if err := m.check(record); err != nil {
		return err
	}
	id := m.ids.identity()
	m.mu.Lock()
	if record.Cluster == id.Cluster {
		m.minOwnChange = max(m.minOwnChange, record.Change+1)
	}
	m.nextChange = max(m.nextChange, m.minOwnChange, record.Change+1) // also above a foreign record that is deleted and restored
	change, token, r := m.nextChange, m.startToken, m.replica
	m.mu.Unlock()
	switch {
	case m.isForeign(record) && !m.isRolledBack(record):
		return fmt.Errorf("the record names cluster %s, but this node is in cluster %s: "+
			"correct the Cluster setting (--cluster) if the record is another service's, or delete the record if its cluster no longer exists",
			record.Cluster, id.Cluster)
	case record.Cluster == id.Cluster && record.Term > term:
		return errors.New("a later leader has written the record")
	}
	ttl := record.TTL
	if r != nil {
		token, ttl = max(token, r.NextToken()), m.ttlToRecord(r, term, ttl)
	}
	next := cluster.Record{
		Cluster: id.Cluster, Origin: m.Origin(), Generation: max(id.Generation, generationOf(token)), Term: term,
		TTL: max(ttl, minRecordedTTL), Token: m.reserveTokens(record.Token, token),
	}
	for _, set := range sets {
		var voters []cluster.Voter
		for _, s := range set {
			voters = append(voters, cluster.Voter{Server: s.Disk, Place: s.Place})
		}
		slices.SortFunc(voters, func(a, b cluster.Voter) int { return strings.Compare(a.Server, b.Server) })
		next.Voters = append(next.Voters, voters)
	}
	next.Term, next.Change = record.Term, record.Change
	// A change is recorded in its own term even if an earlier leader recorded the same one: that leader
	// could otherwise still drop the new set.
	if len(sets) > 1 || !next.Equal(record) {
		next.Term, next.Change = term, change
		if err := swap(ctx, next); err != nil {
			return err
		}
		m.mu.Lock()
		m.minOwnChange = change + 1
		m.mu.Unlock()
	}
	m.mu.Lock()
	m.lastRecord = next
	m.mu.Unlock()
	return m.ids.update(func(id *raftstore.Identity) bool { // 0 for one that had no record
		news := id.Generation < next.Generation
		id.Generation = max(id.Generation, next.Generation)
		return news
	})
}

// ttlToRecord returns the new TTL for a record that was loaded with the TTL recorded.
//
// The TTL may fall to the ceiling of the leader of term, which must be read after the load. A longer grant calls
// raiseRecordedTTL first. If that wrote after the load, the swap fails. If it wrote before, the ceiling includes the
// grant, or the record has the term of a later leader and is left alone. Members below raftstore.LevelRecord keep their
// ceiling from term to term and would skip that write, so the TTL does not fall while there are any.
func (m *Membership) ttlToRecord(r *replica.Replica, term uint64, recorded time.Duration) time.Duration {
	ceiling, leads := r.Ceiling(term)
	if leads && m.allSupport(raftstore.LevelRecord) {
		return ceiling
	}
	return max(ceiling, recorded)
}

// Covering returns the hook with which a leader records long TTLs, so that a replacement cluster waits for its grants.
func (m *Membership) Covering() replica.Covering {
	if m.cfg.Cluster.Registry() == nil {
		return replica.Covering{}
	}
	return replica.Covering{Above: minRecordedTTL, Cover: m.raiseRecordedTTL}
}

// raiseRecordedTTL raises the TTL in the record to ttl. It writes even if the TTL is already long enough, so that no
// write in flight can lower it afterwards. Its error is granter.ErrNotExecuted, because nothing was granted.
func (m *Membership) raiseRecordedTTL(ctx context.Context, term uint64, ttl time.Duration) error {
	record, swap, err := m.loadOrRelay(ctx)
	if err == nil && record.Cluster != m.Cluster() {
		err = fmt.Errorf("the cluster record names cluster %q, but this node is in cluster %s", record.Cluster, m.Cluster())
	}
	if err == nil {
		record.TTL, record.Term, record.Change = max(record.TTL, ttl), max(record.Term, term), record.Change+1
		err = swap(ctx, record)
	}
	if err != nil {
		m.logRetryable("raise the TTL in the cluster record", err)
		return fmt.Errorf("%w: %w", granter.ErrNotLeader, err)
	}
	return nil
}
