package client

import (
	"context"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// maxWrites is how many calls that write to the log and do not wait are under way to one member. Thousands
// of jobs that begin at once would else take all the time of both processes, and their acquires
// would time out and come again while those that have a lease lose it.
const maxWrites = 256

// member is an address at which a client asks, and what lasts there from one call
// to the next.
type member struct {
	addr     string
	lease    raftleasev1connect.LeaseServiceClient
	cluster  raftleasev1connect.ClusterServiceClient
	renewals renewals
	writes   chan struct{} // one for each that is under way
}

// member returns a new member at addr. It connects to nobody.
func (c *Client) member(addr string) *member {
	m := &member{addr: addr, lease: c.cluster.Lease(addr), cluster: c.rpc.Cluster(addr), writes: make(chan struct{}, maxWrites)}
	m.renewals.client, m.renewals.to = c, m
	return m
}

// inTurn returns send as one of maxWrites.
func inTurn(send sender) sender {
	return func(ctx context.Context, m *member) error {
		select {
		case m.writes <- struct{}{}:
			defer func() { <-m.writes }()
			return send(ctx, m)
		case <-ctx.Done():
			return rpc.Error(wire.Detail(lease.ErrUnavailable), "waited for answers to earlier calls")
		}
	}
}
