package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/raftstore"
)

// resolveFromRegistry joins the cluster that the record names. If there is no record, or that cluster is lost, this
// server forms a new cluster alone, provided that it wins the compare-and-swap of the record. Silence alone never
// makes a recorded cluster count as lost.
func (m *Membership) resolveFromRegistry(ctx context.Context, id raftstore.Identity) (raftstore.Identity, bool, error) {
	if !m.mayAsk(&m.loadThrottle) {
		return id, false, nil
	}
	vacant := m.vacantSince
	m.vacantSince = time.Time{}
	registry := m.cfg.Cluster.Registry()
	load, cancel := context.WithTimeout(ctx, stepTimeout)
	record, err := registry.Load(load)
	cancel()
	if err != nil {
		m.waitFor(fmt.Sprintf("cannot read the cluster record: %v", err))
		return id, false, nil
	}
	responses := m.probeAllUntil(ctx, untilLeaderOf(record.Cluster)) // with a leader, this node can only join
	ctx, cancel = context.WithTimeout(ctx, registryTimeout)          // it answers, and may be slow
	defer cancel()
	place, err := m.fetchPlace(ctx)
	if err != nil {
		m.waitFor(fmt.Sprintf("cannot get this node's volume identity (place) from the registry: %v", err))
		return id, false, nil
	}
	alone := [][]cluster.Voter{{{Server: id.Disk, Place: place}}}
	last := record.Generation
	if id.Restored { // from a cluster without a record, perhaps, or the record is lost too
		last = max(last, id.Generation, generationOf(m.clockToken()))
	}
	mine := cluster.Record{
		Cluster: clusterID([]string{id.Disk}), Generation: max(last+1, generationOf(m.clockToken())), Change: record.Change + 1,
		Voters: alone, TTL: max(record.TTL, minRecordedTTL, id.Wait), Token: tokenBound(record),
	}
	mine.Origin = cmp.Or(record.Origin, lineage(asFounder(id, id.Disk))[0])
	if err := m.checkCopy(ctx, responses); err != nil {
		return id, false, err
	}
	wait := max(record.TTL, id.Wait)    // below leastTTL only after Retire
	if record.Cluster != mine.Cluster { // else the forming was cut short
		missing, absent := m.findObstacle(ctx, record, responses)
		for _, g := range responses {
			if missing != "" && !id.Restored && g.Cluster != "" && g.Cluster == record.Cluster { // else a survivor may still wait for the others
				id := asJoiner(id, g)
				id.Generation, id.Origin = record.Generation, record.Origin
				return id, true, nil
			}
		}
		if len(absent) > 0 {
			missing += ": " + m.advice(ctx, absent)
		}
		if id.Restored && missing != "" {
			m.waitFor("this restored data directory starts a new cluster only when the previous one is lost (to join the previous one, start with an empty directory): " + missing)
			return id, false, nil
		}
		for addr, g := range responses {
			if missing == "" && g.Cluster != "" && g.Cluster == record.Cluster && m.canElect(ctx, g.Members, responses) {
				missing = fmt.Sprintf("the cluster record lists only lost voters for cluster %s, but the node at %s knows a majority that can return: "+
					"waiting for it to elect a leader, which repairs the record", record.Cluster, addr)
			}
		}
		m.mu.Lock()
		unfound := m.lookupErr
		m.mu.Unlock()
		if unfound != nil { // somebody may lead a cluster whose record was deleted a moment ago
			missing = fmt.Sprintf("%s; cannot look up the other replicas: %v", cmp.Or(missing, "a cluster may already exist"), unfound)
		}
		if silent := m.silentReplicas(responses); missing == "" && len(silent) > 0 {
			if m.vacantSince = cmp.Or(vacant, time.Now()); time.Since(m.vacantSince) < recordRepairTime {
				missing = "checking for an existing cluster before forming a new one, no response yet from " + strings.Join(silent, ", ")
			}
		}
		if missing != "" {
			m.waitFor(missing)
			return id, false, nil
		}
		if err := registry.Swap(ctx, record, mine); err != nil {
			m.waitFor(fmt.Sprintf("cannot write the cluster record: %v", err))
			return id, false, nil // it may have been: then the next look finds it
		}
		record = mine
	}
	id = asFounder(id, id.Disk)
	id.Generation, id.Origin, id.Token = record.Generation, record.Origin, record.Token
	switch {
	case len(m.silentReplicas(responses)) > 0: // silent replicas may have had a cluster whose record was lost or rolled back
		id.Wait = record.TTL
	case record.Origin != record.Cluster: // a cluster came before; the generation does not show that, as it also rises with the date
		id.Wait = wait
	}
	return id, true, nil
}

// silentReplicas returns the addresses that the registry lists and at which no node responded. err is the error of the
// last lookup, after which the list may be incomplete.
func (m *Membership) silentReplicas(responses map[string]Greeting) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.listed), func(addr string) bool {
		_, heard := responses[addr]
		return heard || addr == m.address
	})
}
