package membership

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// restoreElectionWait is how long a restored server waits to see whether the previous cluster elects a leader. It is
// longer than a majority of servers that start together needs for an election.
const restoreElectionWait = 5 * time.Second

// resolveAfterRestore starts the new cluster for which a restore or recovery created this data directory.
//
// With a registry, the previous cluster has to be lost, as for any new cluster. Without a registry, the server first
// checks that the previous cluster has no leader, because a running majority would have entries that this directory
// lacks. The leaderless members of the previous cluster reset their directories once they see the new cluster (see
// checkClusterNotReplaced).
func (rs *clusterResolver) resolveAfterRestore(ctx context.Context, id raftstore.Identity) (raftstore.Identity, bool, error) {
	switch {
	case rs.cfg.hasRegistry():
		formed, resolved, err := rs.resolveFromRegistry(ctx, id)
		if err != nil || !resolved {
			return id, false, err
		}
		id = formed
	case id.Generation > 0:
		return id, false, directoryError("the restored state comes from a cluster with a registry, " +
			"but this node has none, so tokens could repeat: set Cluster (--cluster) to a registry")
	default:
		responses := rs.discovery.probeAll(ctx)
		if reason := reasonNotToRestore(id, responses, rs.local.uptime()); reason != "" {
			rs.waitStatus.set(reason)
			return id, false, nil
		}
	}
	id.Restored = false
	return id, true, nil
}

// reasonNotToRestore returns why the restored server id, which has no registry, must not start its cluster yet. It
// returns "" if the server may start.
func reasonNotToRestore(id raftstore.Identity, responses map[string]ProbeResponse, uptime time.Duration) string {
	for _, addr := range slices.Sorted(maps.Keys(responses)) {
		resp := responses[addr]
		inOtherCluster := resp.Cluster != "" && resp.Cluster != id.Cluster
		if inOtherCluster && (resp.KnowsLeader || !slices.Contains(id.Predecessors, resp.Cluster)) {
			return fmt.Sprintf("this restored data directory starts a new cluster, but node %q at %s is still in cluster %s: "+
				"start this node with an empty directory to join it, or stop that cluster and remove its data directories",
				resp.From.Node, addr, resp.Cluster)
		}
	}
	if uptime < restoreElectionWait {
		return "checking whether the previous cluster is still running before starting a new one"
	}
	return ""
}
