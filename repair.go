package raftlease

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/internal/raftstore"
)

// isRepairable reports whether err is damage to a data directory whose state other nodes may have.
func (n *Node) isRepairable(err error) bool {
	_, isDirectory := n.host.Disk.(raftstore.Directory)
	alone := n.cfg.Cluster.Alone() || slices.Equal(n.cfg.Cluster.Founders(), []string{cmp.Or(n.cfg.Advertise, n.cfg.Listen)})
	return isDirectory && !alone && errors.Is(err, raftstore.ErrDamaged)
}

// repair sets the damaged files aside and opens the directory as a new server, which then joins like a node with a
// replaced disk. Unless the cluster runs without this node, it changes nothing and returns damage.
func (n *Node) repair(damage error, o raftstore.Options) (*raftstore.Store, error) {
	err := membership.AwaitSurvivors(n.ctx, membership.Config{
		Listen: cmp.Or(n.cfg.Advertise, n.addr), Join: n.cfg.Join, Dir: n.cfg.Dir, Cluster: n.cfg.Cluster, Calls: n.peers,
	}, n.cfg.ID)
	if err != nil {
		return nil, fmt.Errorf("%w (the node cannot rejoin by itself: %v)", damage, err)
	}
	aside, err := n.host.Disk.(raftstore.Directory).SetAside()
	if err != nil {
		return nil, errors.Join(damage, err)
	}
	n.log.Error("data directory was damaged, rejoining as a new server: check the disk", "moved_to", aside, "err", damage)
	return n.openStore(o)
}
