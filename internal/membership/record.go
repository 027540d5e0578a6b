package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
)

const (
	// minRecordedTTL is the lowest TTL in the record of a running cluster. A grant of up to this length never waits for
	// the registry.
	minRecordedTTL = 30 * time.Second
	// lowerTTLInterval is how often the leader checks whether the recorded TTL can fall. Until then, a job with a long
	// TTL can run again without the registry.
	lowerTTLInterval = 5 * time.Minute
)

// recordKeeper keeps the cluster record in line with the voters, TTLs and tokens of this server's cluster. It is safe
// for concurrent use: the registry's compare-and-swap orders concurrent writes.
type recordKeeper struct {
	cfg       *Config
	ids       *identityStore
	local     *localNode
	roster    *roster
	wait      *waitStatus
	discovery *discovery

	mu                 sync.Mutex
	minOwnChange       uint64         // above every Record.Change seen while the record named this cluster
	nextChange         uint64         // above every Record.Change that this process has loaded as leader
	lastRecord         cluster.Record // as this process last wrote or confirmed it; zero after an error
	startToken         uint64         // the first token, if this process starts the cluster
	recordWriteFailure condition      // set while this server leads and cannot write the record
	fatalErr           error          // found while choosing the first token; ends Run
}

// recordRelation says how a cluster record relates to this server's cluster.
type recordRelation int

const (
	// recordCompatible means that the record is empty, or names this cluster or a predecessor. In the last case it was
	// rolled back, and the leader rewrites it.
	recordCompatible recordRelation = iota
	// recordRolledBack means that the record is older than one that named this cluster. The leader rewrites it.
	recordRolledBack
	// recordReplaced means that the record names a later cluster of the same origin, which has replaced this one.
	recordReplaced
	// recordForeign means that the record names a cluster of another origin. That cluster belongs to another service,
	// or was formed after the record was lost, and only an operator knows which.
	recordForeign
)

// classifyRecord relates record to the cluster of id. Every write increases Record.Change, so a record below
// minOwnChange was rolled back.
func classifyRecord(record cluster.Record, id raftstore.Identity, minOwnChange uint64) recordRelation {
	switch {
	case record.Change < minOwnChange:
		return recordRolledBack
	case record.Cluster == "" || record.Cluster == id.Cluster:
		return recordCompatible
	case record.Origin != originOf(id):
		return recordForeign
	case record.Generation >= id.Generation:
		return recordReplaced
	}
	return recordCompatible
}

func (k *recordKeeper) classify(record cluster.Record) recordRelation {
	k.mu.Lock()
	minOwnChange := k.minOwnChange
	k.mu.Unlock()
	return classifyRecord(record, k.ids.identity(), minOwnChange)
}

// check returns a fatal error if this server must not run beside the cluster that record names. A server whose cluster
// was replaced resets its data directory. If an unrelated cluster is running, both would grant the same leases, so
// this server stops, but keeps its data.
func (k *recordKeeper) check(record cluster.Record) error {
	running := k.discovery.leaderResponded(record.Cluster)
	switch relation := k.classify(record); {
	case relation == recordReplaced:
		return k.ids.markForReset(fmt.Errorf("the cluster was replaced by cluster %s", record.Cluster))
	case relation == recordForeign && running:
		return directoryError("data directory belongs to cluster %s, "+
			"but the cluster record names the unrelated running cluster %s: "+
			"if that record is another service's, correct the Cluster setting (--cluster); "+
			"otherwise start this node with an empty directory, or stop the nodes of the other cluster and delete the record",
			k.ids.clusterID(), record.Cluster)
	}
	return nil
}

// refresh writes the current voters as the leader of term, and records whether that worked. It returns only fatal
// errors.
func (k *recordKeeper) refresh(ctx context.Context, term uint64) error {
	began := time.Now()
	err := k.writeVoters(ctx, term, k.roster.voters())
	if isFatal(err) {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.recordWriteFailure.observeSince(err, began)
	return nil
}

// isWritable reports whether the last refresh worked.
func (k *recordKeeper) isWritable() bool { return k.writeFailure().err == nil }

func (k *recordKeeper) writeFailure() condition {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.recordWriteFailure
}

func (k *recordKeeper) clearWriteFailure() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.recordWriteFailure.observe(nil)
}

// writeVoters stores sets as the voters in the record, as the leader of term. It never overwrites the record of a later
// leader, a later generation or another service. The errors of check are fatal, and all others are transient.
func (k *recordKeeper) writeVoters(ctx context.Context, term uint64, sets ...[]Member) error {
	if !k.cfg.hasRegistry() {
		return nil
	}
	k.mu.Lock()
	last := k.lastRecord
	k.lastRecord = cluster.Record{}
	k.mu.Unlock()
	// A change of the voters always swaps, and the swap fails unless last is still the record. So the load can be
	// skipped, which matters to stopping voters that have only seconds left.
	if len(sets) > 1 && last.Cluster == k.ids.clusterID() {
		err := k.writeOver(ctx, last, k.directSwap(last), term, sets)
		if err == nil {
			return nil
		}
		k.cfg.logRetryable("update the cluster record without reading it", err)
	}
	record, swap, err := k.loadOrRelay(ctx)
	if err != nil {
		return err
	}
	return k.writeOver(ctx, record, swap, term, sets)
}

// writeOver is writeVoters for a record that was loaded or written earlier.
func (k *recordKeeper) writeOver(
	ctx context.Context, record cluster.Record, swap swapFunc, term uint64, sets [][]Member,
) error {
	if err := k.check(record); err != nil {
		return err
	}
	id := k.ids.identity()
	k.mu.Lock()
	if record.Cluster == id.Cluster {
		k.minOwnChange = max(k.minOwnChange, record.Change+1)
	}
	// The number also stays above that of a foreign record, which may be deleted and later restored.
	k.nextChange = max(k.nextChange, k.minOwnChange, record.Change+1)
	change, token := k.nextChange, k.startToken
	k.mu.Unlock()
	switch {
	case k.classify(record) == recordForeign:
		return fmt.Errorf("the record names cluster %s, but this node is in cluster %s: "+
			"correct the Cluster setting (--cluster) if the record is another service's, "+
			"or delete the record if its cluster no longer exists", record.Cluster, id.Cluster)
	case record.Cluster == id.Cluster && record.Term > term:
		return errors.New("a later leader has written the record")
	}
	ttl := record.TTL
	if r := k.local.currentReplica(); r != nil {
		token = max(token, r.NextToken())
		ttl = k.ttlToRecord(r, term, ttl)
	}
	next := cluster.Record{
		Cluster: id.Cluster, Origin: originOf(id), Generation: max(id.Generation, generationOf(token)),
		Term: record.Term, Change: record.Change, Voters: recordedVoters(sets),
		TTL: max(ttl, minRecordedTTL), Token: reserveTokens(record.Token, token, k.cfg.clockToken()),
	}
	// A change of the voters is recorded in its own term even if an earlier leader recorded the same change. That
	// leader could otherwise still drop the new set.
	if len(sets) > 1 || !next.Equal(record) {
		next.Term, next.Change = term, change
		if err := swap(ctx, next); err != nil {
			return err
		}
		k.mu.Lock()
		k.minOwnChange = change + 1
		k.mu.Unlock()
	}
	k.mu.Lock()
	k.lastRecord = next
	k.mu.Unlock()
	return k.ids.update(func(id *raftstore.Identity) bool { // the generation is 0 if the cluster had no record before
		raised := id.Generation < next.Generation
		id.Generation = max(id.Generation, next.Generation)
		return raised
	})
}

// recordedVoters converts sets to Record.Voters. It sorts each set, so that equal sets give equal records.
func recordedVoters(sets [][]Member) (recorded [][]cluster.Voter) {
	for _, set := range sets {
		var voters []cluster.Voter
		for _, s := range set {
			voters = append(voters, recordEntry(s))
		}
		slices.SortFunc(voters, func(a, b cluster.Voter) int { return strings.Compare(a.Server, b.Server) })
		recorded = append(recorded, voters)
	}
	return recorded
}

// ttlToRecord returns the new TTL for a record that was loaded with the TTL recorded.
//
// The TTL may fall to the ceiling of the leader of term, which must be read after the load. A longer grant calls
// raiseRecordedTTL first. If that wrote after the load, the swap fails. If it wrote before, the ceiling includes the
// grant, or the record has the term of a later leader and is left alone. Members below raftstore.LevelRecord keep their
// ceiling from term to term and would skip that write, so the TTL does not fall while there are any.
func (k *recordKeeper) ttlToRecord(r *replica.Replica, term uint64, recorded time.Duration) time.Duration {
	ceiling, leads := r.TTLCeiling(term)
	if leads && k.roster.allSupport(raftstore.LevelRecord) {
		return ceiling
	}
	return max(ceiling, recorded)
}

// raiseRecordedTTL raises the TTL in the record to ttl. It writes even if the TTL is already long enough, so that no
// write in flight can lower it afterwards. Its error is granter.ErrNotExecuted, because nothing was granted.
func (k *recordKeeper) raiseRecordedTTL(ctx context.Context, term uint64, ttl time.Duration) error {
	record, swap, err := k.loadOrRelay(ctx)
	if own := k.ids.clusterID(); err == nil && record.Cluster != own {
		err = fmt.Errorf("the cluster record names cluster %q, but this node is in cluster %s", record.Cluster, own)
	}
	if err == nil {
		record.TTL, record.Term, record.Change = max(record.TTL, ttl), max(record.Term, term), record.Change+1
		err = swap(ctx, record)
	}
	if err != nil {
		k.cfg.logRetryable("raise the TTL in the cluster record", err)
		return fmt.Errorf("%w: %w", granter.ErrNotExecuted, err)
	}
	return nil
}

// isFatal reports whether err means that this server must stop.
func isFatal(err error) bool {
	return errors.Is(err, ErrRemoved) || errors.Is(err, raftstore.ErrDirectory)
}
