package client

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/raftlease/raftlease/internal/wire"
	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Get implements lease.Inspector.
func (c *Client) Get(ctx context.Context, name string) (lease.Record, error) {
	r, _, err := c.get(ctx, name, false)
	return r, err
}

// GetStale is Get from the state of whichever member answers, without asking
// the leader. It may be old, and Remaining is not known; the index of the last
// entry that the member had applied tells how old.
func (c *Client) GetStale(ctx context.Context, name string) (r lease.Record, appliedIndex uint64, err error) {
	return c.get(ctx, name, true)
}

// List implements lease.Inspector. A long list comes in pages: of a lease that
// changes meanwhile it has one state or the other.
func (c *Client) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	rs, _, err := c.list(ctx, prefix, false)
	return rs, err
}

// ListStale is List as GetStale is Get. The index is that of the oldest page.
func (c *Client) ListStale(ctx context.Context, prefix string) (rs []lease.Record, appliedIndex uint64, err error) {
	return c.list(ctx, prefix, true)
}

// Waiters returns who waits for name, in the order in which they came to the present leader:
// each owner once, the first 4096. The next of them gets the lease, unless a Handover names
// another. Empty when nobody waits; soon after a change of leader some may be missing.
func (c *Client) Waiters(ctx context.Context, name string) ([]lease.Waiting, error) {
	if err := lease.CheckName(name); err != nil {
		return nil, err
	}
	var resp *pb.WaitersResponse
	v := call{what: "list who waits for lease", name: name, reads: true}
	err := c.call(ctx, v, func(ctx context.Context, m *member) (err error) {
		resp, err = m.lease.Waiters(ctx, &pb.WaitersRequest{Name: name})
		return err
	})
	return wire.Waiting(resp.GetWaiting()), err
}

// History returns who had the lease name, or with "" any lease, in the order in which they
// got it. The live grants are among them. within leaves out those that ended longer ago; 0
// leaves out none. Remembered are the latest 4096 grants that have ended, and at most 64 of one
// lease. Any member answers, also without a majority.
func (c *Client) History(ctx context.Context, name string, within time.Duration) ([]lease.Holding, error) {
	v := call{what: "history of leases", reads: true}
	if name != "" {
		if err := lease.CheckName(name); err != nil {
			return nil, err
		}
		v.what, v.name = "history of lease", name
	}
	req := &pb.HistoryRequest{Name: name}
	if within > 0 {
		req.Within = durationpb.New(within)
	}
	var resp *pb.HistoryResponse
	err := c.call(ctx, v, func(ctx context.Context, m *member) (err error) {
		resp, err = m.lease.History(ctx, req)
		return err
	})
	return wire.Holdings(resp.GetHoldings()), err
}

func (c *Client) get(ctx context.Context, name string, stale bool) (lease.Record, uint64, error) {
	if err := lease.CheckName(name); err != nil {
		return lease.Record{}, 0, err
	}
	var resp *pb.GetResponse
	v := call{what: "get lease", name: name, reads: true}
	err := c.call(ctx, v, func(ctx context.Context, m *member) (err error) {
		resp, err = m.lease.Get(ctx, &pb.GetRequest{Name: name, Stale: stale})
		return err
	})
	return wire.Record(resp.GetLease()), resp.GetAppliedIndex(), err
}

func (c *Client) list(ctx context.Context, prefix string, stale bool) ([]lease.Record, uint64, error) {
	if err := lease.CheckPrefix(prefix); err != nil {
		return nil, 0, err
	}
	v := call{what: fmt.Sprintf("list leases %q", prefix), reads: true}
	var rs []lease.Record
	var applied uint64
	for after, more := "", true; more; {
		var page *pb.ListResponse
		err := c.call(ctx, v, func(ctx context.Context, m *member) (err error) {
			page, err = m.lease.List(ctx, &pb.ListRequest{Prefix: prefix, Stale: stale, After: after})
			if n := len(page.GetLeases()); err == nil && page.GetMore() && (n == 0 || page.Leases[n-1].GetName() <= after) {
				err = fmt.Errorf("the page after %q leads no further", after)
			}
			return err
		})
		if err != nil {
			return nil, 0, err
		}
		rs = append(rs, wire.Records(page.GetLeases())...)
		if more = page.GetMore(); more {
			after = rs[len(rs)-1].Name
		}
		if applied == 0 || page.GetAppliedIndex() < applied {
			applied = page.GetAppliedIndex()
		}
	}
	return rs, applied, nil
}
