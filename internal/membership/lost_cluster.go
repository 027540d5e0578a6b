package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/raftstore"
)

// checkClusterLost resets the data directory if its cluster was replaced, or can be replaced because no majority of its
// voters can ever return.
func (m *Membership) checkClusterLost(ctx context.Context, responses map[string]Greeting) error {
	registry, id := m.cfg.Cluster.Registry(), m.ids.identity()
	if registry == nil {
		return m.checkFoundersLost(responses)
	}
	if !m.mayAsk(&m.loadThrottle) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	record, err := registry.Load(ctx)
	if err != nil || record.Cluster == "" {
		m.logRetryable("read the cluster record", err)
		return nil
	}
	if record.Cluster != id.Cluster {
		return m.check(record)
	}
	if m.canElect(ctx, m.Members(), responses) {
		return nil
	}
	if why, _ := m.findObstacle(ctx, record, responses); why != "" && !m.isStranded(ctx, record, responses) {
		return nil
	}
	return m.markForReset(errors.New("the cluster has permanently lost its majority of voters"))
}

// canElect reports whether a majority of the voters among members have a known place and can return. Their cluster is
// then not lost, whatever the record says: the record was rolled back to voters that are all gone, and the next leader
// rewrites it. When a cluster is lost, the member with the latest configuration finds no such majority and resets its
// directory, after which the other members find none either.
func (m *Membership) canElect(ctx context.Context, members []Member, responses map[string]Greeting) bool {
	var voters []cluster.Voter
	all := 0
	for _, s := range members {
		if s.Voter {
			all++
		}
		if s.Voter && s.Place != "" {
			voters = append(voters, cluster.Voter{Server: s.Disk, Place: s.Place})
		}
	}
	left := 0
	for _, gone := range m.areGone(ctx, voters, responses) {
		if !gone {
			left++
		}
	}
	return 2*left > all
}

// isReplacedBy reports whether the service has another cluster now than this server's: a later one that
// goes back to the same first one. A record of an earlier one was set back, and the leader writes the
// right one again.
func (m *Membership) isReplacedBy(record cluster.Record) bool {
	id := m.ids.identity()
	return record.Cluster != "" && record.Cluster != id.Cluster && record.Origin == m.Origin() && record.Generation >= id.Generation
}

// check returns a fatal error if this server must not run beside the cluster that record names. A server whose cluster
// was replaced resets its data directory. If an unrelated cluster is running, both would grant the same leases, so
// this server stops, but keeps its data.
func (m *Membership) check(record cluster.Record) error {
	m.mu.Lock()
	led := m.ledClusters[record.Cluster]
	m.mu.Unlock()
	switch {
	case m.isRolledBack(record): // the leader writes the right one again
		return nil
	case m.isReplacedBy(record):
		return m.markForReset(fmt.Errorf("the cluster was replaced by cluster %s", record.Cluster))
	case led && m.isForeign(record):
		return raftstore.Mark(raftstore.ErrDirectory, fmt.Errorf("data directory belongs to cluster %s, but the cluster record names the unrelated running cluster %s: "+
			"if that record is another service's, correct the Cluster setting (--cluster); otherwise start this node with an empty directory, "+
			"or stop the nodes of the other cluster and delete the record", m.Cluster(), record.Cluster))
	}
	return nil
}

// isRolledBack reports whether the record has named this server's cluster since it was written: every
// change has a higher number than the last one.
func (m *Membership) isRolledBack(record cluster.Record) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return record.Change < m.minOwnChange
}

// checkBeforeRejoin is checkRecord for a server that is about to take part. Without an answer it does: no
// lease waits for the record.
func (m *Membership) checkBeforeRejoin(ctx context.Context) error {
	registry := m.cfg.Cluster.Registry()
	if registry == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	record, err := registry.Load(ctx)
	if err != nil {
		m.logRetryable("read the cluster record", err)
		return nil
	}
	return m.check(record)
}

// isForeign reports whether the record is that of a cluster which has nothing to do with this one.
func (m *Membership) isForeign(record cluster.Record) bool {
	return record.Cluster != "" && record.Cluster != m.Cluster() && record.Origin != m.Origin()
}

// isStranded reports whether the voters in this server's own log have no majority left, and
// nobody has a newer log who may have one: a change of the voters was recorded and did not
// come about.
func (m *Membership) isStranded(ctx context.Context, record cluster.Record, responses map[string]Greeting) bool {
	voters, left := m.voters(), 0
	for _, s := range voters {
		if !m.isGone(ctx, cluster.Voter{Server: s.Disk, Place: s.Place}, responses) {
			left++
		}
	}
	if 2*left > len(voters) {
		return false
	}
	me, logs := m.describe(), map[string]Server{}
	for _, g := range responses {
		logs[g.From.Disk] = g.From
	}
	for _, v := range slices.Concat(record.Voters...) {
		s, answered := logs[v.Server]
		newer := s.LastTerm > me.LastTerm || s.LastTerm == me.LastTerm && s.LastIndex > me.LastIndex
		if v.Server != me.Disk && !m.isGone(ctx, v, responses) && (!answered || newer) {
			return false
		}
	}
	return true
}

// findObstacle says why a server that is not in the cluster of record must not form a new one; "" when no
// majority of that cluster's voters can ever come back. absent are the places of the voters that
// the server waits for.
func (m *Membership) findObstacle(ctx context.Context, record cluster.Record, responses map[string]Greeting) (why string, absent []string) {
	for addr, g := range responses {
		if g.Cluster != "" && g.Cluster != record.Cluster && (g.Leads || record.Cluster == "") {
			return fmt.Sprintf("the node at %s is in cluster %s, which the cluster record does not name: its leader updates the record within seconds, "+
				"unless the node belongs to another service, which must then use a different secret", addr, g.Cluster), nil
		}
	}
	for _, set := range record.Voters {
		left := 0
		absent = nil
		for i, gone := range m.areGone(ctx, set, responses) {
			if !gone {
				left++
			}
			if !gone && !m.responded(set[i].Server, responses) {
				absent = append(absent, set[i].Place)
			}
		}
		switch {
		case 2*left <= len(set):
		case 2*(left-len(absent)) > len(set):
			return fmt.Sprintf("a majority of the voters of cluster %s is running", record.Cluster), nil
		default:
			return fmt.Sprintf("%d of %d voters of cluster %s are missing, at %s", len(absent), len(set), record.Cluster, strings.Join(absent, ", ")), absent
		}
	}
	return "", nil
}

// areGone asks for all of these voters at once: a registry may be slow.
func (m *Membership) areGone(ctx context.Context, voters []cluster.Voter, responses map[string]Greeting) []bool {
	gone := make([]bool, len(voters))
	var asked sync.WaitGroup
	for i, v := range voters {
		asked.Go(func() { gone[i] = m.isGone(ctx, v, responses) })
	}
	asked.Wait()
	return gone
}

// isGone reports whether no process will ever have the disk of v again. Nothing is known of
// one whose place is not.
func (m *Membership) isGone(ctx context.Context, v cluster.Voter, responses map[string]Greeting) bool {
	if v.Place == "" {
		return false
	}
	for _, g := range responses {
		if g.From.Place == v.Place {
			return g.From.Disk != v.Server
		}
	}
	if place, err := m.fetchPlace(ctx); err == nil && place == v.Place {
		return m.Self() != v.Server
	}
	gone, err := m.cfg.Cluster.Registry().Gone(ctx, v.Place)
	m.logRetryable("ask the registry whether a volume is gone", err)
	return gone && err == nil
}
