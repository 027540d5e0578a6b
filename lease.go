package raftlease

import (
	"bytes"
	"context"
	"time"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/lease"
)

var _ lease.FullStore = (*Node)(nil)

// Guarantee implements lease.Store: it is lease.Exclusive.
func (n *Node) Guarantee() lease.Guarantee { return lease.Exclusive }

// Acquire implements lease.Store. It asks the leader, wherever that is, and
// asks again through elections until ctx ends.
func (n *Node) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	return n.acquire(ctx, granter.Request{Verb: granter.Acquire, Name: name, Owner: owner, TTL: ttl})
}

// AcquireWait implements lease.Waiter. Waiters of one name are served in the
// order in which they came to the present leader; after a change of leader they
// queue again. If ctx ends while the name is being granted, the grant is ended at
// once; where the leader cannot be told, it ends with its ttl.
func (n *Node) AcquireWait(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	return n.acquire(ctx, granter.Request{Verb: granter.Acquire, Name: name, Owner: owner, TTL: ttl, Wait: true})
}

func (n *Node) acquire(ctx context.Context, r granter.Request) (lease.Grant, error) {
	a, sent, err := n.calls.Do(ctx, r)
	if err != nil {
		return lease.Grant{}, err
	}
	return sent.Grant(r.Name, r.Owner, a.Token, a.TTL, a.Parked), nil
}

// AcquireAll implements lease.MultiStore, by one entry of the log. While a member has a version
// that cannot read such an entry, the error is a *lease.FullError that names the member.
func (n *Node) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	a, sent, err := n.calls.Do(ctx, granter.Request{Verb: granter.AcquireAll, Names: names, Owner: owner, TTL: ttl})
	if err != nil {
		return nil, err
	}
	grants := make([]lease.Grant, len(names))
	for i, name := range names {
		grants[i] = sent.Grant(name, owner, a.Tokens[i], a.TTL, 0)
	}
	return grants, nil
}

// Renew implements lease.Store. It writes nothing to any disk: the leader moves
// the deadline and a majority confirms that it still leads.
func (n *Node) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	a, sent, err := n.calls.Do(ctx, granter.Request{Verb: granter.Renew, Name: g.Name, Owner: g.Owner, Token: g.Token, TTL: ttl})
	if err != nil {
		return lease.Grant{}, err
	}
	return sent.Grant(g.Name, g.Owner, g.Token, ttl, 0).WithWanted(a.WantedBy), nil
}

// Release implements lease.Store.
func (n *Node) Release(ctx context.Context, g lease.Grant) error {
	_, _, err := n.calls.Do(ctx, granter.Request{Verb: granter.Release, Name: g.Name, Owner: g.Owner, Token: g.Token, Data: []byte(g.Outcome())})
	return err
}

// Put implements lease.DataStore.
func (n *Node) Put(ctx context.Context, g lease.Grant, data []byte) error {
	own := bytes.Clone(data) // an attempt that was given up may still be written
	_, _, err := n.calls.Do(ctx, granter.Request{Verb: granter.Put, Name: g.Name, Owner: g.Owner, Token: g.Token, Data: own})
	return err
}

// Get implements lease.Inspector. It is linearizable: the leader answers, after
// a majority confirmed that it still is one.
func (n *Node) Get(ctx context.Context, name string) (lease.Record, error) {
	a, _, err := n.calls.Do(ctx, granter.Request{Verb: granter.Get, Name: name})
	if err != nil {
		return lease.Record{}, err
	}
	return a.Records[0], nil
}

// List implements lease.Inspector. It is linearizable like Get as long as the
// records fit into one page, of 1,024 records and 128 KiB at most; more are read page by page,
// and each record is as it was at some moment during the call.
func (n *Node) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	var all []lease.Record
	for r := (granter.Request{Verb: granter.List, Name: prefix}); ; r.After = all[len(all)-1].Name {
		a, _, err := n.calls.Do(ctx, r)
		if err != nil {
			return nil, err
		}
		all = append(all, a.Records...)
		if !a.More {
			return all, nil
		}
	}
}

// Waiters returns who waits for name, in the order in which they came to the present leader:
// each owner once, the first 4096. The next of them gets the lease, unless a Handover names
// another. Empty when nobody waits; soon after a change of leader some may be missing.
func (n *Node) Waiters(ctx context.Context, name string) ([]lease.Waiting, error) {
	a, _, err := n.calls.Do(ctx, granter.Request{Verb: granter.Waiters, Name: name})
	return a.Waiting, err
}
