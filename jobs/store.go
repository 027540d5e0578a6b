package jobs

import (
	"github.com/raftlease/raftlease/lease"
)

// Store is the interface that package jobs requires of a lease store. *raftlease.Node, *client.Client,
// *sqlstore.Store and *memstore.Store implement it.
type Store interface {
	lease.Store
	lease.Inspector
	lease.DataStore
}
