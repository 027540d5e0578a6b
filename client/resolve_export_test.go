package client

import (
	"context"

	"github.com/raftlease/raftlease/transport/rpc"
)

// UseNetwork replaces the resolver and the network below the default Dial. Call it before the first call.
func (c *Client) UseNetwork(resolve func(ctx context.Context, host string) ([]string, error), connect rpc.Dialer) {
	c.dnsCache.Resolve = resolve
	c.dnsCache.Connect = connect
}
