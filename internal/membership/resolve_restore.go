package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/raftstore"
)

// Ancestry identifies the cluster that a saved state comes from.
type Past struct {
	Clusters   []string // its id, behind those from which it had its state
	Generation uint64   // of its record, 0 for none
}

// AncestryOf returns the ancestry of the state in the data directory with this identity.
func PastOf(id raftstore.Identity) Past { return Past{lineage(id), id.Generation} }

// lineage returns the predecessors of the cluster of id, oldest first, followed by that cluster.
func lineage(id raftstore.Identity) []string {
	all := slices.Clone(id.Follows)
	if len(all) == 0 && id.Origin != "" && id.Origin != id.Cluster {
		all = []string{id.Origin}
	}
	return append(all, id.Cluster)
}

// NewSuccessorIdentity returns the identity of a new server that starts a cluster alone, from the state of an earlier
// cluster at index. Grants of the earlier cluster may still be held for wait after the node has started.
func Successor(of Past, index uint64, wait time.Duration) raftstore.Identity {
	id := raftstore.NewIdentity("")
	id = asFounder(id, id.Disk)
	id.Follows, id.Generation = of.Clusters, of.Generation
	id.Begin, id.Wait, id.Restored = index, max(wait, minRecordedTTL), true
	return id
}

// resolveAfterRestore starts the new cluster for which a restore or recovery created this data directory.
//
// With a registry, the previous cluster has to be lost, as for any new cluster. Without one, the previous cluster must
// not turn out to have a majority, which would have entries that this directory lacks. Its leaderless members reset
// their directories once they see the new cluster (checkReplaced).
func (m *Membership) resolveAfterRestore(ctx context.Context, id raftstore.Identity) (raftstore.Identity, bool, error) {
	recorded := m.cfg.Cluster.Registry() != nil
	if !recorded && id.Generation > 0 {
		return id, false, raftstore.Mark(raftstore.ErrDirectory, errors.New("the restored state comes from a cluster with a registry, but this node has none, so tokens could repeat: "+
			"set Cluster (--cluster) to a registry"))
	}
	found := true
	if recorded {
		var err error
		if id, found, err = m.resolveFromRegistry(ctx, id); err != nil || !found {
			return id, false, err
		}
	} else {
		responses := m.probeAll(ctx)
		for _, addr := range slices.Sorted(maps.Keys(responses)) {
			g := responses[addr]
			if other := g.Cluster != "" && g.Cluster != id.Cluster; other && (g.Led || !slices.Contains(id.Follows, g.Cluster)) {
				m.waitFor(fmt.Sprintf("this restored data directory starts a new cluster, but node %q at %s is still in cluster %s: start this node with an empty "+
					"directory to join it, or stop that cluster and remove its data directories", g.From.Node, addr, g.Cluster))
				return id, false, nil
			}
		}
		if time.Since(m.startedAt) < settleTime {
			m.waitFor("checking whether the previous cluster is still running before starting a new one")
			return id, false, nil
		}
	}
	id.Restored = false
	return id, found, nil
}

// settleTime is longer than a majority of servers that start together needs to elect a leader.
const settleTime = 5 * time.Second

// dropReplacedClusters deletes the responses of leaderless nodes whose cluster is being replaced by a restored one.
func dropReplacedClusters(responses map[string]Greeting) {
	var lost []string
	for _, g := range responses {
		lost = append(lost, g.Follows...)
	}
	maps.DeleteFunc(responses, func(_ string, g Greeting) bool { return !g.Led && slices.Contains(lost, g.Cluster) })
}

// checkReplaced resets the data directory if another cluster has started from the state of this one, which means that
// an operator has declared this one lost. With a registry, the cluster record decides that instead.
func (m *Membership) checkReplaced(responses map[string]Greeting) error {
	id := m.ids.identity()
	for _, g := range responses {
		begun := g.From.Incarnation > 0
		if m.cfg.Cluster.Registry() == nil && begun && slices.Contains(g.Follows, id.Cluster) {
			return m.markForReset(fmt.Errorf("node %q is in cluster %s, which has replaced this one", g.From.Node, g.Cluster))
		}
	}
	return nil
}
