package raftlease

import (
	"github.com/raftlease/raftlease/internal/base/renewal"
	"github.com/raftlease/raftlease/lease"
)

// lease.Run renews a node's grants without a goroutine for each call, and finds the function for that in a registry of
// concrete types. A method would be simpler, but a wrapper that embeds the node would inherit it, and renewals would then
// bypass the wrapper's Renew.
func init() {
	renewal.Register(func(n *Node) renewal.Starter[lease.Grant] { return n.dispatcher.RenewalStarter() })
}
