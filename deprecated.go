package raftlease

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"

	"github.com/raftlease/raftlease/internal/network/deprecated"
	"github.com/raftlease/raftlease/lease"
)

// JobOwner returns an owner name that begins with Owner and that no other call returns.
//
// Deprecated: lease.Run makes every owner unique. Leave Job.Owner empty, or set it to Owner.
func (n *Node) JobOwner() string { return n.Owner() + "/" + rand.Text()[:8] }

// AddMember checks that a node with this ID can join at address. It does not change the cluster.
//
// Deprecated: A node joins by itself when it starts, and announces a new address by itself.
func (n *Node) AddMember(ctx context.Context, id, address string) error {
	return deprecated.AddMember(id, address, n.currentMembers(ctx))
}

// Promote returns nil if the member with this ID is a voter, and lease.ErrInvalid otherwise. It
// does not change the cluster.
//
// Deprecated: The leader assigns votes according to Config.Cluster.
func (n *Node) Promote(ctx context.Context, id string) error {
	return deprecated.Promote(id, n.currentMembers(ctx))
}

func (n *Node) currentMembers(ctx context.Context) deprecated.Members {
	return func() ([]Member, error) {
		ctx, cancel := n.dispatcher.UntilClosed(ctx)
		defer cancel()
		if err := n.catchUp(ctx); err != nil {
			return nil, err
		}
		return n.Status().Members, nil
	}
}

func (c Config) hasPeersOrJoin() bool { return len(c.Peers) > 0 || c.Join != "" }

// advertisedAddress returns the address under which the other peers know this node.
func (c Config) advertisedAddress() string {
	return cmp.Or(c.Peers[cmp.Or(c.ID, defaultID())], c.Advertise, c.Listen)
}

// effectiveCluster returns the Cluster that Peers describes, or Config.Cluster if Peers is empty.
func (c Config) effectiveCluster() Cluster {
	if len(c.Peers) == 0 {
		return c.Cluster
	}
	addresses := append(slices.Collect(maps.Values(c.Peers)), c.advertisedAddress())
	slices.Sort(addresses)
	return Founders(slices.Compact(addresses)...)
}

func (c Config) checkDeprecatedFields(f *lease.Faults) {
	if c.Join != "" {
		checkAddress(f, "Join", c.Join, false)
	}
	hasCluster := len(c.Cluster.Founders()) > 0 || c.Cluster.Alone() || c.Cluster.Registry() != nil
	if c.Join != "" && (hasCluster || len(c.Peers) > 0) {
		f.Add("Join", c.Join, "only one of Cluster, Peers and Join")
	}
	if len(c.Peers) == 0 {
		return
	}
	if hasCluster {
		f.Add("Peers", c.Peers, "only one of Cluster, Peers and Join")
	}
	ids := map[string]string{} // node IDs by address
	for _, id := range slices.Sorted(maps.Keys(c.Peers)) {
		addr := c.Peers[id]
		checkID(f, "Peers", id)
		checkAddress(f, "Peers["+id+"]", addr, false)
		if other, twice := ids[addr]; twice {
			f.Add("Peers["+id+"]", addr, "an address other than that of "+other)
		}
		ids[addr] = id
	}
	switch own := c.advertisedAddress(); {
	case c.Advertise != "" && c.Advertise != own:
		f.Add("Advertise", c.Advertise, "the address that Peers has for this node, "+own+", or none")
	case c.Advertise == "" && ids[own] == "": // the Listen address is then used as this node's founder address
		checkAddress(f, "Listen", own, false)
	}
}

func (n *Node) warnAboutDeprecatedFields() {
	switch {
	case n.cfg.Join != "":
		n.log.Warn("Join (--join) is deprecated: this node votes only if the other members list its address as a founder; " +
			"give every node the same Cluster (--cluster)")
	case len(n.cfg.Peers) > 0:
		n.log.Warn("Peers (--peers) is deprecated: only these addresses vote; use Cluster (--cluster founders:…)", "founders", n.cfg.Cluster.Founders())
	}
}
