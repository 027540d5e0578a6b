package client

import (
	"context"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// maxWrites is how many acquires that do not wait are under way to one member. Thousands
// of jobs that begin at once would else take all the time of both processes, and their acquires
// would time out and come again while those that have a lease lose it. Releases and puts have as many
// turns of their own, so that a holder does not wait behind those acquires.
const maxWrites = 256

// member is an address at which a client asks, and what lasts there from one call
// to the next.
type member struct {
	addr     string
	lease    raftleasev1connect.LeaseServiceClient
	cluster  raftleasev1connect.ClusterServiceClient
	renewals renewals
	acquires chan struct{} // one for each that is under way
	writes   chan struct{} // the same for releases and puts
}

// member returns a new member at addr. It connects to nobody.
func (c *Client) member(addr string) *member {
	m := &member{addr: addr, lease: c.cluster.Lease(addr), cluster: c.rpc.Cluster(addr)}
	m.acquires, m.writes = make(chan struct{}, maxWrites), make(chan struct{}, maxWrites)
	m.renewals.client, m.renewals.to = c, m
	return m
}

// inTurn returns send as one of maxWrites.
func (v call) inTurn(send sender) sender {
	return func(ctx context.Context, m *member) error {
		turns := m.writes
		if v.acquires {
			turns = m.acquires
		}
		select {
		case turns <- struct{}{}:
			defer func() { <-turns }()
			return send(ctx, m)
		case <-ctx.Done():
			return rpc.Error(wire.Detail(lease.ErrUnavailable), "waited for answers to earlier calls")
		}
	}
}
