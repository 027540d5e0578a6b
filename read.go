package raftlease

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/internal/dispatch"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/internal/watch"
	"github.com/raftlease/raftlease/lease"
)

// GetStale returns the record of name as this node knows it, without asking
// anybody, and the index up to which it has applied the log. It may be old.
// Remaining is unknown here, and zero.
func (n *Node) GetStale(ctx context.Context, name string) (lease.Record, uint64, error) {
	if err := lease.CheckName(name); err != nil {
		return lease.Record{}, 0, err
	}
	f, err := n.local(ctx)
	if err != nil {
		return lease.Record{}, 0, fmt.Errorf("get lease %q: %w", name, err)
	}
	f.mu.RLock()
	defer f.mu.RUnlock()
	l, ok := f.state.Get(name)
	if !ok {
		return lease.Record{}, f.state.Index(), fmt.Errorf("get lease %q: %w", name, lease.ErrNotFound)
	}
	return granter.Record(l), f.state.Index(), nil
}

// ListStale is to List what GetStale is to Get.
func (n *Node) ListStale(ctx context.Context, prefix string) ([]lease.Record, uint64, error) {
	if err := lease.CheckPrefix(prefix); err != nil {
		return nil, 0, err
	}
	view, err := n.localState(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("list leases: %w", err)
	}
	var rs []lease.Record
	for l := range view.All(prefix) {
		rs = append(rs, granter.Record(l))
	}
	return rs, view.Index(), nil
}

// local returns the state of this node, for a read that asks nobody else.
func (n *Node) local(ctx context.Context) (*fsm, error) {
	ctx, cancel := n.calls.While(ctx)
	defer cancel()
	if _, err := n.calls.Replica(ctx); err != nil {
		return nil, err
	}
	return n.machine, dispatch.Ended(ctx)
}

// localState returns a snapshot of this node's own state.
func (n *Node) localState(ctx context.Context) (*state.Snapshot, error) {
	f, err := n.local(ctx)
	if err != nil {
		return nil, err
	}
	return f.state.Snapshot(), nil
}

// catchUp waits until this node, which is in a cluster, has applied everything that was
// acknowledged before the call.
func (n *Node) catchUp(ctx context.Context) error {
	// No name begins with NUL: only the index is wanted.
	a, _, err := n.calls.Do(ctx, granter.Request{Verb: granter.List, Name: "\x00"})
	if err != nil {
		return err
	}
	n.machine.reach(ctx, a.Index)
	return dispatch.Ended(ctx)
}

// Watch implements lease.Watcher from the state of this node. What it reports
// first contains everything that was acknowledged, by whichever node, before the
// call; later it may be a little behind the leader, and it never goes back. A
// watch that resumes asks nobody else. fn runs on the caller's goroutine and may
// call the node.
func (n *Node) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	if err := lease.CheckPrefix(prefix); err != nil {
		return err
	}
	ctx, cancel := n.calls.While(ctx)
	defer cancel()
	f, err := n.local(ctx)
	if err == nil && (after == 0 || after > f.state.Index()) {
		err = n.catchUp(ctx)
	}
	if err == nil && after > f.state.Index() { // it is of a cluster that was lost, whose log was longer
		after = 0
	}
	for resume := after > 0; err == nil; resume = true {
		events, index, changed := f.since(prefix, after, resume)
		for e := range events {
			if ctx.Err() != nil {
				break
			}
			if e.Kind == lease.EventSynced || strings.HasPrefix(e.Record.Name, prefix) {
				if err := fn(e); err != nil {
					return err
				}
			}
		}
		after = max(after, index)
		select {
		case <-changed:
		case <-ctx.Done():
		}
		err = dispatch.Ended(ctx)
	}
	return fmt.Errorf("watch leases: %w", err)
}

// since returns what a watcher that has seen everything up to after has to see
// next, the index it then has seen, and a channel that is closed when there is
// more. It begins with the present state when resume is false or some of the
// changes are gone. It holds up no apply, however large the state is.
func (f *fsm) since(prefix string, after uint64, resume bool) (iter.Seq[lease.Event], uint64, <-chan struct{}) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	events, ok, changed := f.events.Since(after)
	if resume && ok {
		return slices.Values(events), f.state.Index(), changed
	}
	view := f.state.Snapshot()
	return watch.State(view, prefix), view.Index(), changed
}

const (
	maxHistory     = 4096        // grants in an answer, the latest
	historyCatchUp = time.Second // for which a history waits for what was acknowledged before
)

// History returns who had the lease name, or with "" any lease, in the order in which they
// got it. The live grants are among them. within leaves out those that ended longer ago, by
// this node's clock; 0 leaves out none.
//
// Remembered are the latest 4096 grants that have ended, and at most 64 of one lease; an
// answer has at most 4096. Members that start again or are new know them too. This node answers,
// also without a majority; what was acknowledged before the call is in the answer if the leader can be asked.
func (n *Node) History(ctx context.Context, name string, within time.Duration) ([]lease.Holding, error) {
	return n.historyOf(ctx, name, within, func(string) bool { return true })
}

// historyOf is History of the leases that may be shown.
func (n *Node) historyOf(ctx context.Context, name string, within time.Duration, may func(name string) bool) ([]lease.Holding, error) {
	if name != "" {
		if err := lease.CheckName(name); err != nil {
			return nil, err
		}
	}
	f, err := n.local(ctx)
	if err != nil {
		return nil, fmt.Errorf("history of leases: %w", err)
	}
	if !n.replica.OutOfTouch() { // clients take turns, so their waits would add up
		soon, cancel := context.WithTimeout(ctx, historyCatchUp)
		defer cancel()
		_ = n.catchUp(soon) // without a leader there is nothing newer
	}
	f.mu.RLock()
	view, past := f.state.Snapshot(), f.past.Holdings(name)
	f.mu.RUnlock()
	var after time.Time
	if within > 0 {
		after = time.Now().Add(-within)
	}
	all := past.With(view, name, after)
	all = slices.DeleteFunc(all, func(h lease.Holding) bool { return !may(h.Name) })
	return all[max(len(all)-maxHistory, 0):], nil
}
