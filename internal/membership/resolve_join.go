package membership

import (
	"context"
	"fmt"

	"github.com/raftlease/raftlease/internal/disk/raftstore"
)

// resolveFromJoinAddress joins the cluster of the member at Config.Join, which is deprecated. It never forms a cluster,
// so it cannot cause a second one. It rejects a cluster that has a registry, because this node might become its leader
// and would not keep the record up to date.
func (rs *clusterResolver) resolveFromJoinAddress(ctx context.Context, id raftstore.Identity) (raftstore.Identity, bool, error) {
	addr := rs.cfg.Join
	responses := rs.discovery.probe(ctx, []string{addr})
	if err := rs.checkDirectoryNotCopied(ctx, responses); err != nil {
		return id, false, err
	}
	switch resp, ok := responses[addr]; {
	case !ok:
		rs.waitStatus.setWaitingFor("no other node answers at the join address "+addr, []string{addr})
	case resp.Cluster == "" || resp.Joining:
		rs.waitStatus.set(fmt.Sprintf("node %q at the join address %s is not a cluster member yet", resp.From.Node, addr))
	case resp.From.Place != "":
		return id, false, fmt.Errorf("%w: node %q at the join address %s belongs to a cluster that uses a registry: "+
			"give this node the same Cluster (--cluster) instead of Join", ErrFounders, resp.From.Node, addr)
	default:
		return asJoiner(id, resp), true, nil
	}
	return id, false, nil
}
