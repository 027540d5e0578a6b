package raftlease

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/state"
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
	f, err := n.local(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("list leases: %w", err)
	}
	view := f.state.Snapshot()
	var rs []lease.Record
	for l := range view.All(prefix) {
		rs = append(rs, granter.Record(l))
	}
	return rs, view.Index(), nil
}

// local returns the state of this node, for a read that asks nobody else.
func (n *Node) local(ctx context.Context) (*fsm, error) {
	ctx, cancel := n.while(ctx)
	defer cancel()
	if _, err := n.part(ctx); err != nil {
		return nil, err
	}
	return n.machine, ended(ctx)
}

// ended says that a call which has done nothing ends with its context, which
// while returned.
func ended(ctx context.Context) error {
	switch cause := context.Cause(ctx); {
	case cause == nil || errors.Is(cause, lease.ErrClosed):
		return cause
	default:
		return fmt.Errorf("%w: %w", lease.ErrUnavailable, cause)
	}
}

// catchUp waits until this node, which is in a cluster, has applied everything that was
// acknowledged before the call.
func (n *Node) catchUp(ctx context.Context) error {
	// No name begins with NUL: only the index is wanted.
	a, _, err := n.do(ctx, granter.Request{Verb: granter.List, Name: "\x00"})
	if err != nil {
		return err
	}
	n.machine.reach(ctx, a.Index)
	return ended(ctx)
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
	ctx, cancel := n.while(ctx)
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
		err = ended(ctx)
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
	events, ok, changed := f.events.since(after)
	if resume && ok {
		return slices.Values(events), f.state.Index(), changed
	}
	view := f.state.Snapshot()
	return present(view, prefix), view.Index(), changed
}

// present tells a state as events.
func present(view *state.Snapshot, prefix string) iter.Seq[lease.Event] {
	return func(yield func(lease.Event) bool) {
		for l := range view.All(prefix) {
			if !yield(lease.Event{Index: view.Index(), Kind: lease.EventState, Record: granter.Record(l)}) {
				return
			}
		}
		yield(lease.Event{Index: view.Index(), Kind: lease.EventSynced})
	}
}
