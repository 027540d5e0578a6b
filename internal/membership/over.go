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

// checkOver gives the disk up when its cluster was followed by another one, or can be,
// because no majority of its voters can ever come back.
func (m *Membership) checkOver(ctx context.Context, answers map[string]Greeting) error {
	registry, id := m.cfg.Cluster.Registry(), m.book.identity()
	if registry == nil {
		return m.checkFounders(answers)
	}
	if !m.mayAsk(&m.loaded) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	record, err := registry.Load(ctx)
	if err != nil || record.Cluster == "" {
		m.try("read the cluster record", err)
		return nil
	}
	if record.Cluster != id.Cluster {
		return m.checkRecord(record)
	}
	if m.mayElect(ctx, m.Members(), answers) {
		return nil
	}
	if why, _ := m.missing(ctx, record, answers); why != "" && !m.stranded(ctx, record, answers) {
		return nil
	}
	return m.giveUp(errors.New("the cluster has permanently lost its majority of voters"))
}

// mayElect reports whether a majority of the voters among these members can come back, as far as their
// places are known. Then their cluster is not over, whatever the record says: it was set back to one whose
// voters are all gone, and the next leader writes it again. When a cluster is over, the member with the
// latest of all changes finds no such majority, and gives its disk up; then the others find none either.
func (m *Membership) mayElect(ctx context.Context, members []Member, answers map[string]Greeting) bool {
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
	for _, gone := range m.areGone(ctx, voters, answers) {
		if !gone {
			left++
		}
	}
	return 2*left > all
}

// followed reports whether the service has another cluster now than this server's: a later one that
// goes back to the same first one. A record of an earlier one was set back, and the leader writes the
// right one again.
func (m *Membership) followed(record cluster.Record) bool {
	id := m.book.identity()
	return record.Cluster != "" && record.Cluster != id.Cluster && record.Origin == m.Origin() && record.Generation >= id.Generation
}

// checkRecord returns an error when this server must not go on beside the cluster in record. One of
// another origin is another service's, or was formed when the record was lost: only a person knows. If
// it is there, both would grant the same leases. So this server stops, and keeps its disk.
func (m *Membership) checkRecord(record cluster.Record) error {
	m.mu.Lock()
	led := m.clusters[record.Cluster]
	m.mu.Unlock()
	switch {
	case m.isSetBack(record): // the leader writes the right one again
		return nil
	case m.followed(record):
		return m.giveUp(fmt.Errorf("the cluster was replaced by cluster %s", record.Cluster))
	case led && m.isForeign(record):
		return raftstore.Mark(raftstore.ErrDirectory, fmt.Errorf("data directory belongs to cluster %s, but the cluster record names the unrelated running cluster %s: "+
			"if that record is another service's, correct the Cluster setting (--cluster); otherwise start this node with an empty directory, "+
			"or stop the nodes of the other cluster and delete the record", m.Cluster(), record.Cluster))
	}
	return nil
}

// isSetBack reports whether the record has named this server's cluster since it was written: every
// change has a higher number than the last one.
func (m *Membership) isSetBack(record cluster.Record) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return record.Change < m.recorded
}

// checkService is checkRecord for a server that is about to take part. Without an answer it does: no
// lease waits for the record.
func (m *Membership) checkService(ctx context.Context) error {
	registry := m.cfg.Cluster.Registry()
	if registry == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	record, err := registry.Load(ctx)
	if err != nil {
		m.try("read the cluster record", err)
		return nil
	}
	return m.checkRecord(record)
}

// isForeign reports whether the record is that of a cluster which has nothing to do with this one.
func (m *Membership) isForeign(record cluster.Record) bool {
	return record.Cluster != "" && record.Cluster != m.Cluster() && record.Origin != m.Origin()
}

// stranded reports whether the voters in this server's own log have no majority left, and
// nobody has a newer log who may have one: a change of the voters was recorded and did not
// come about.
func (m *Membership) stranded(ctx context.Context, record cluster.Record, answers map[string]Greeting) bool {
	voters, left := m.voters(), 0
	for _, s := range voters {
		if !m.gone(ctx, cluster.Voter{Server: s.Disk, Place: s.Place}, answers) {
			left++
		}
	}
	if 2*left > len(voters) {
		return false
	}
	me, logs := m.me(), map[string]Server{}
	for _, g := range answers {
		logs[g.From.Disk] = g.From
	}
	for _, v := range slices.Concat(record.Voters...) {
		s, answered := logs[v.Server]
		newer := s.LastTerm > me.LastTerm || s.LastTerm == me.LastTerm && s.LastIndex > me.LastIndex
		if v.Server != me.Disk && !m.gone(ctx, v, answers) && (!answered || newer) {
			return false
		}
	}
	return true
}

// missing says why a server that is not in the cluster of record must not form a new one; "" when no
// majority of that cluster's voters can ever come back. absent are the places of the voters that
// the server waits for.
func (m *Membership) missing(ctx context.Context, record cluster.Record, answers map[string]Greeting) (why string, absent []string) {
	for addr, g := range answers {
		if g.Cluster != "" && g.Cluster != record.Cluster && (g.Leads || record.Cluster == "") {
			return fmt.Sprintf("the node at %s is in cluster %s, which the cluster record does not name: its leader updates the record within seconds, "+
				"unless the node belongs to another service, which must then use a different secret", addr, g.Cluster), nil
		}
	}
	for _, set := range record.Voters {
		left := 0
		absent = nil
		for i, gone := range m.areGone(ctx, set, answers) {
			if !gone {
				left++
			}
			if !gone && !m.answered(set[i].Server, answers) {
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
func (m *Membership) areGone(ctx context.Context, voters []cluster.Voter, answers map[string]Greeting) []bool {
	gone := make([]bool, len(voters))
	var asked sync.WaitGroup
	for i, v := range voters {
		asked.Go(func() { gone[i] = m.gone(ctx, v, answers) })
	}
	asked.Wait()
	return gone
}

// gone reports whether no process will ever have the disk of v again. Nothing is known of
// one whose place is not.
func (m *Membership) gone(ctx context.Context, v cluster.Voter, answers map[string]Greeting) bool {
	if v.Place == "" {
		return false
	}
	for _, g := range answers {
		if g.From.Place == v.Place {
			return g.From.Disk != v.Server
		}
	}
	if place, err := m.place(ctx); err == nil && place == v.Place {
		return m.Self() != v.Server
	}
	gone, err := m.cfg.Cluster.Registry().Gone(ctx, v.Place)
	m.try("ask the registry whether a volume is gone", err)
	return gone && err == nil
}
