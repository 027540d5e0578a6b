package raftlease

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/transport/secure"
)

// SetSecret replaces Config.Secret while the node runs. To change the secret of a cluster
// without a pause, give all nodes both, the new one first; then clients theirs; then all
// nodes the new one alone. Connections that rest on a secret that is taken out end at
// once, and are opened anew.
func (n *Node) SetSecret(secret string) error {
	if err := secure.Replace(n.proof, secret); err != nil {
		return fmt.Errorf("set secret of node %q: %w", n.cfg.ID, err)
	}
	n.log.Info("secret set")
	return nil
}

// Break ends the grant of name, whoever has it, and returns it as it was. Its
// holder may still be at work. ErrNotFound when nobody has it. Unlike the other
// calls it is not repeated after an unknown outcome, because the name may have a
// new holder by then.
func (n *Node) Break(ctx context.Context, name string) (lease.Record, error) {
	return n.BreakGrant(ctx, name, 0)
}

// BreakGrant is Break for the grant with this token only: ErrLost when another one is
// live by now. So the holder is hit that somebody has looked at, and no other.
func (n *Node) BreakGrant(ctx context.Context, name string, token uint64) (lease.Record, error) {
	a, _, err := n.calls.Do(ctx, granter.Request{Verb: granter.Break, Name: name, Token: token})
	if err != nil {
		return lease.Record{}, err
	}
	return a.Records[0], nil
}

// Handover asks the holder of name to finish, and gives the lease to the owner
// to, who has to be waiting for it, in one commit with the release. It returns
// the token of the new grant, and gives up when ctx ends. A holder learns of it
// with its next renewal (lease.Grant.Wanted); nothing is taken from one that does
// not release. If the leader changes just when the holder releases, another waiter may
// be served first.
func (n *Node) Handover(ctx context.Context, name, to string) (token uint64, err error) {
	a, _, err := n.calls.Do(ctx, granter.Request{Verb: granter.Handover, Name: name, Owner: to})
	return a.Token, err
}

// RemoveMember takes a node out of the cluster, which then stops. Leases that it
// owns run out with their ttl. Removing one that is no member is no error.
func (n *Node) RemoveMember(ctx context.Context, id string) error {
	if err := checkMember("id", id); err != nil {
		return err
	}
	ctx, cancel := n.calls.While(ctx)
	defer cancel()
	r, err := n.calls.Replica(ctx)
	if err == nil {
		err = n.members.Remove(ctx, r, id)
	}
	if err != nil && !(id == n.cfg.ID && errors.Is(n.Err(), ErrRemoved)) { // this node may hear of it before the answer
		return fmt.Errorf("remove member %q: %w", id, err)
	}
	return nil
}

// Transfer hands leadership to the voter with this id, or with "" to the first
// one that follows the log, and returns who leads then.
func (n *Node) Transfer(ctx context.Context, to string) (leader string, err error) {
	if to != "" {
		if err := checkMember("to", to); err != nil {
			return "", err
		}
	}
	ctx, cancel := n.calls.While(ctx)
	defer cancel()
	r, err := n.calls.Replica(ctx)
	if err != nil {
		return "", fmt.Errorf("transfer leadership: %w", err)
	}
	leads, err := r.Transfer(ctx, n.members.Find(ctx, to))
	if err != nil {
		return "", fmt.Errorf("transfer leadership to %q: %w", to, err)
	}
	return n.members.Server(leads).Node, nil
}

func checkMember(field, id string) error {
	var f lease.Faults
	checkID(&f, field, id)
	return f.Err()
}
