package client

import (
	"context"
	"errors"
	"time"

	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// abandonCloseDelay is how long Close waits for the calls of abandon. A program often closes its client right after it
// has given up an acquire.
const abandonCloseDelay = 250 * time.Millisecond

// callAcquire is Client.call for an acquire of names whose attempts all carry callID. If the outcome is unknown, it
// abandons the acquire in the background.
func (c *Client) callAcquire(ctx context.Context, spec callSpec, names []string, owner string, callID uint64, send sender) error {
	ctx, end, err := c.beginCall(ctx, spec)
	if err != nil {
		return err
	}
	defer end()
	err = c.retry(ctx, spec, send, attempt{})
	if errors.Is(err, lease.ErrUnknownOutcome) {
		requests := make([]*pb.ReleaseRequest, len(names))
		for i, name := range names {
			requests[i] = &pb.ReleaseRequest{Name: name, Owner: owner, CallId: callID}
		}
		c.callsInFlight.Go(func() { c.abandon(requests) })
	}
	return err
}

// abandon asks the leader to end the grants of an acquire that has failed. Only the leader knows whether another call of
// the same owner relies on such a grant; internal/leases/granter/abandon.go has the argument. A request names no token,
// so a member that does not know call IDs rejects it. After any failure, the grants are left to expire.
func (c *Client) abandon(requests []*pb.ReleaseRequest) {
	ctx, cancel := context.WithTimeout(c.abandonCtx, 2*c.attemptTimeout) // long enough to pass a member that hangs
	defer cancel()
	for _, req := range requests {
		spec := callSpec{operation: "abandon acquire of lease", name: req.Name, class: classAbandon}
		err := c.retry(ctx, spec, func(ctx context.Context, m *member) error {
			_, err := m.lease.Release(ctx, req)
			return err
		}, attempt{})
		if err != nil {
			return
		}
	}
}
