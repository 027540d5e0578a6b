package client

import (
	"context"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/rpc"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// maxTurns is how many calls of one kind are under way to one member. Thousands of jobs that begin at once
// would else take all the time of both processes, and their acquires would time out and come again while
// those that have a lease lose it.
const maxTurns = 256

// turn is a kind of calls that take turns. Each has its own, so that a holder does not wait behind acquires,
// nor a renewal behind the disk.
type turn int

const (
	atOnce turn = iota // reads, and acquires that wait
	acquireTurn
	writeTurn // releases and puts
	renewTurn
	turns // how many there are
)

// member is an address at which a client asks, and what lasts there from one call
// to the next.
type member struct {
	addr    string
	lease   raftleasev1connect.LeaseServiceClient
	cluster raftleasev1connect.ClusterServiceClient
	turns   [turns]chan struct{} // an element for each call that is under way
}

// member returns a new member at addr. It connects to nobody.
func (c *Client) member(addr string) *member {
	m := &member{addr: addr, lease: c.cluster.Lease(addr), cluster: c.rpc.Cluster(addr)}
	for i := range m.turns {
		m.turns[i] = make(chan struct{}, maxTurns)
	}
	return m
}

// inTurn calls send when its turn has come.
func (m *member) inTurn(ctx context.Context, t turn, send sender) error {
	if t == atOnce {
		return send(ctx, m)
	}
	select {
	case m.turns[t] <- struct{}{}:
		defer func() { <-m.turns[t] }()
		return send(ctx, m)
	case <-ctx.Done():
		return rpc.Error(wire.Detail(lease.ErrUnavailable), "not sent: too many calls to this member are in flight")
	}
}
