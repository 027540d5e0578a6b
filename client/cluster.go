package client

import (
	"context"
	"fmt"

	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// Status returns what the member at addr, "host:port", knows of itself and its
// cluster. That member is asked once, and may be any, also of another cluster:
// ErrUnavailable when it does not answer. With addr "" it is any member, as in
// all other calls.
func (c *Client) Status(ctx context.Context, addr string) (Status, error) {
	v := call{what: "status", reads: true}
	if addr != "" {
		v.what = fmt.Sprintf("status of %q", addr)
		var f lease.Faults
		checkAddr(&f, "addr", addr)
		if err := f.Err(); err != nil {
			return Status{}, err
		}
		v.only = c.member(addr)
	}
	var s Status
	err := c.call(ctx, v, func(ctx context.Context, m *member) error {
		resp, err := m.cluster.Status(ctx, &pb.StatusRequest{})
		if err == nil {
			s = statusOf(resp)
		}
		return err
	})
	return s, err
}

// RemoveMember removes a member from the cluster. Its leases keep their promise
// until their ttl.
func (c *Client) RemoveMember(ctx context.Context, id string) error {
	if err := checkID(id); err != nil {
		return err
	}
	v := call{what: fmt.Sprintf("remove member %q", id)}
	return c.call(ctx, v, func(ctx context.Context, m *member) error {
		_, err := m.cluster.RemoveMember(ctx, &pb.RemoveMemberRequest{Id: id})
		return err
	})
}

// Transfer hands leadership over to the voter with the id to, or to the first
// one that follows the log when that is "". It returns the new leader's id.
func (c *Client) Transfer(ctx context.Context, to string) (leaderID string, err error) {
	v := call{what: "transfer leadership"}
	if to != "" {
		if err := checkID(to); err != nil {
			return "", err
		}
		v.what = fmt.Sprintf("transfer leadership to %q", to)
	}
	err = c.call(ctx, v, func(ctx context.Context, m *member) error {
		resp, err := m.cluster.Transfer(ctx, &pb.TransferRequest{To: to})
		leaderID = resp.GetLeaderId()
		return err
	})
	return leaderID, err
}

// Break ends the live grant of name, whoever has it, and returns its Name, Owner and
// Token.
// The holder goes on believing in it until it renews or its deadline passes, so
// two may act at once. ErrNotFound when the name is free. Unlike all other
// calls it is not repeated by the client when its outcome is unknown, and should
// not be without a look: it would break the grant of the next holder.
func (c *Client) Break(ctx context.Context, name string) (lease.Record, error) {
	return c.BreakGrant(ctx, name, 0)
}

// BreakGrant is Break for the grant with this token only: ErrLost when another one is
// live by now. So the holder is hit that somebody has looked at, and no other.
func (c *Client) BreakGrant(ctx context.Context, name string, token uint64) (lease.Record, error) {
	if err := lease.CheckName(name); err != nil {
		return lease.Record{}, err
	}
	v := call{what: "break lease", name: name, once: true}
	var was lease.Record
	err := c.call(ctx, v, func(ctx context.Context, m *member) error {
		resp, err := m.cluster.Break(ctx, &pb.BreakRequest{Name: name, Token: token})
		if err == nil {
			was = lease.Record{Name: name, Owner: resp.GetOwner(), Token: resp.GetToken()}
		}
		return err
	})
	return was, err
}

// Handover asks the holder of name to finish, and returns the token of the grant
// of the owner to once that has the lease. The holder hears of it with its next
// renewal (lease.Grant.Wanted); nothing is taken from one that does not release,
// so give ctx a deadline: then the error is lease.ErrUnknownOutcome, since the
// holder may have been asked. ErrInvalid when to does not wait for the lease, or
// no longer; ErrNotFound when nobody has it.
func (c *Client) Handover(ctx context.Context, name, to string) (token uint64, err error) {
	if err := lease.CheckHandover(name, to); err != nil {
		return 0, err
	}
	v := call{what: fmt.Sprintf("hand lease %q over to %q", name, to), waits: true, leaves: true}
	err = c.call(ctx, v, func(ctx context.Context, m *member) error {
		resp, err := m.cluster.Handover(ctx, &pb.HandoverRequest{Name: name, To: to})
		token = resp.GetToken()
		return err
	})
	return token, err
}

// checkID checks the id of a member; what else it has to be is the cluster's
// decision.
func checkID(id string) error {
	var f lease.Faults
	if id == "" || len(id) > lease.MaxNameLen {
		f.Add("id", id, fmt.Sprintf("1 to %d bytes", lease.MaxNameLen))
	}
	return f.Err()
}
