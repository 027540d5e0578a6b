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

// Past is what has to be known of the cluster from which a state is.
type Past struct {
	Clusters   []string // its id, behind those from which it had its state
	Generation uint64   // of its record, 0 for none
}

// PastOf returns that for the cluster of this disk.
func PastOf(id raftstore.Identity) Past { return Past{lineage(id), id.Generation} }

// lineage returns the clusters that this one goes back to and itself, the first one first.
func lineage(id raftstore.Identity) []string {
	all := slices.Clone(id.Follows)
	if len(all) == 0 && id.Origin != "" && id.Origin != id.Cluster {
		all = []string{id.Origin}
	}
	return append(all, id.Cluster)
}

// Successor returns the identity of a new server that begins a cluster by itself, with a
// state of an earlier one at index. Grants of that one may be believed for wait after the
// node has started.
func Successor(of Past, index uint64, wait time.Duration) raftstore.Identity {
	id := raftstore.NewIdentity("")
	id = asFounder(id, id.Disk)
	id.Follows, id.Generation = of.Clusters, of.Generation
	id.Begin, id.Wait, id.Restored = index, max(wait, minRecordedTTL), true
	return id
}

// resolveAfterRestore lets the cluster begin that this disk was made for. With a record that is as for
// every other cluster: the last one has to be over. Without one it must not show that it has
// a majority after all, which then has what this disk lacks. Its members that are there and
// have no leader give their disks up, see checkFollowed.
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

// settleTime is more than a majority that is started at the same time needs for a leader.
const settleTime = 5 * time.Second

// dropReplacedClusters removes the answers of those who are in a cluster without a leader in whose
// place another one begins.
func dropReplacedClusters(responses map[string]Greeting) {
	var lost []string
	for _, g := range responses {
		lost = append(lost, g.Follows...)
	}
	maps.DeleteFunc(responses, func(_ string, g Greeting) bool { return !g.Led && slices.Contains(lost, g.Cluster) })
}

// checkReplaced gives the disk up when another cluster has begun with the state of its own:
// somebody has said that this one is lost. Where there is a record, that tells.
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
