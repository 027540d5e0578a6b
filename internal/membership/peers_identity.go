package membership

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// Ancestry identifies the cluster that a saved state comes from.
type Ancestry struct {
	Clusters   []string // the IDs of that cluster's predecessors, oldest first, followed by its own ID
	Generation uint64   // the generation in its cluster record; 0 without a record
}

// TablePrefix begins the cluster ID in the backup of a SQL table. The ID of a real cluster is hexadecimal.
const TablePrefix = "table-"

// IsTable reports whether a cluster ID stands for a SQL table.
func IsTable(clusterID string) bool { return strings.HasPrefix(clusterID, TablePrefix) }

// AncestryOf returns the ancestry of the state in the data directory with this identity.
func AncestryOf(id raftstore.Identity) Ancestry { return Ancestry{lineage(id), id.Generation} }

// NewSuccessorIdentity returns the identity of a new server that starts a cluster alone, from an earlier cluster's
// state at the log index index. wait is how long after the node's start the earlier cluster's grants may still be held.
func NewSuccessorIdentity(of Ancestry, index uint64, wait time.Duration) raftstore.Identity {
	id := raftstore.NewIdentity("")
	id = asFounder(id, id.ServerID)
	id.Predecessors, id.Generation = of.Clusters, of.Generation
	id.StartIndex, id.GrantDelay, id.Restored = index, max(wait, minRecordedTTL), true
	return id
}

// lineage returns the predecessors of the cluster of id, oldest first, followed by that cluster.
func lineage(id raftstore.Identity) []string {
	all := slices.Clone(id.Predecessors)
	if len(all) == 0 && id.Origin != "" && id.Origin != id.Cluster {
		all = []string{id.Origin}
	}
	return append(all, id.Cluster)
}

// originOf returns the ID of the service's first cluster.
func originOf(id raftstore.Identity) string { return cmp.Or(id.Origin, lineage(id)[0]) }

// isFirstCluster reports whether the cluster of id has no known predecessor.
func isFirstCluster(id raftstore.Identity) bool { return originOf(id) == id.Cluster }

// clusterID derives the ID of a cluster from the server IDs of its founders.
func clusterID(founders []string) string {
	h := sha256.Sum256([]byte(strings.Join(founders, "\n")))
	return hex.EncodeToString(h[:8])
}

// asFounder returns id, updated to be a founder of the cluster that the servers serverIDs form.
func asFounder(id raftstore.Identity, serverIDs ...string) raftstore.Identity {
	id.Founders = slices.Sorted(slices.Values(serverIDs))
	id.Cluster, id.Member = clusterID(id.Founders), true
	return id
}

// asJoiner returns id, updated to join the cluster of the node that sent resp.
func asJoiner(id raftstore.Identity, resp ProbeResponse) raftstore.Identity {
	id.Cluster, id.Predecessors, id.Servers = resp.Cluster, resp.Predecessors, map[string]Server{resp.From.ID: resp.From}
	for _, s := range resp.Members {
		if s.ID != id.ServerID && s.Address != "" {
			id.Servers[s.ID] = s.Server
		}
	}
	if slices.Contains(resp.FounderIDs, id.ServerID) {
		id.Founders, id.Member = resp.FounderIDs, true
	}
	return id
}
