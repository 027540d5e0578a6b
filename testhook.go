package raftlease

import (
	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/node/testhook"
)

// Tests outside this package reach the components of a node through testhook.Of.
func init() {
	testhook.Of = func(node any) testhook.Parts {
		n := node.(*Node)
		p := testhook.Parts{
			Config: n.cfg, Listen: n.addr, Store: n.store, Members: n.members, Peers: n.peers, Calls: n.dispatcher, Monitor: n.monitor,
			Running: n.ctx, Cancel: n.cancel, Fail: n.fail, CheckSnapshotReadable: n.checkSnapshotReadable, RemainingGrantDelay: n.remainingGrantDelay,
		}
		n.withReplicaIfJoined(func(r *replica.Replica) { p.Replica, p.State = r, n.machine.state })
		return p
	}
}
