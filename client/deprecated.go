package client

import (
	"context"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/network/deprecated"
)

// AddMember checks that a node with this ID can join at address. It does not change the cluster.
//
// Deprecated: A node joins by itself when it starts, and announces a new address by itself.
func (c *Client) AddMember(ctx context.Context, id, address string) error {
	return deprecated.AddMember(id, address, c.currentMembers(ctx))
}

// Promote returns nil if the member with this ID is a voter, and lease.ErrInvalid otherwise. It
// does not change the cluster.
//
// Deprecated: The leader assigns votes according to the nodes' cluster setting.
func (c *Client) Promote(ctx context.Context, id string) error {
	return deprecated.Promote(id, c.currentMembers(ctx))
}

func (c *Client) currentMembers(ctx context.Context) deprecated.Members {
	return func() ([]cluster.Member, error) {
		s, err := c.Status(ctx, "")
		return s.Members, err
	}
}
