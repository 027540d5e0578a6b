package membership

import (
	"context"
	"fmt"

	"github.com/raftlease/raftlease/internal/raftstore"
)

// resolveFromJoinAddress joins the cluster of the member at Config.Join, which is deprecated. It never forms a cluster,
// so it cannot cause a second one. It rejects a cluster that has a registry, because this node might become its leader
// and would not keep the record up to date.
func (m *Membership) resolveFromJoinAddress(ctx context.Context, id raftstore.Identity) (raftstore.Identity, bool, error) {
	addr := m.cfg.Join
	responses := m.probe(ctx, []string{addr})
	if err := m.checkCopy(ctx, responses); err != nil {
		return id, false, err
	}
	switch g, answered := responses[addr]; {
	case !answered:
		m.waitFor(fmt.Sprintf("no other node answers at the join address %s", addr))
	case g.Cluster == "" || g.Joins:
		m.waitFor(fmt.Sprintf("node %q at the join address %s is not a cluster member yet", g.From.Node, addr))
	case g.From.Place != "":
		return id, false, fmt.Errorf("%w: node %q at the join address %s belongs to a cluster that uses a registry: "+
			"give this node the same Cluster (--cluster) instead of Join", ErrFounders, g.From.Node, addr)
	default:
		return asJoiner(id, g), true, nil
	}
	return id, false, nil
}
