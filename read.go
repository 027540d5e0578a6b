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

// GetStale returns the record of name from this node's own state, and the log index that the node has applied. It
// contacts no other node, so it works without a majority and may be out of date. The record's Remaining is always zero.
// It returns [lease.ErrNotFound] if name has neither a grant nor data, and blocks only until the node has joined a
// cluster.
func (n *Node) GetStale(ctx context.Context, name string) (lease.Record, uint64, error) {
	if err := lease.CheckName(name); err != nil {
		return lease.Record{}, 0, err
	}
	f, err := n.localFSM(ctx)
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

// ListStale returns the records whose names begin with prefix from this node's own state, with the
// limits of [Node.GetStale].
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

// localFSM waits until the node has joined a cluster, and returns its state machine for a local read.
func (n *Node) localFSM(ctx context.Context) (*fsm, error) {
	ctx, cancel := n.dispatcher.UntilClosed(ctx)
	defer cancel()
	if _, err := n.dispatcher.AwaitReplica(ctx); err != nil {
		return nil, err
	}
	return n.machine, dispatch.ContextError(ctx)
}

// localState returns a snapshot of this node's own state.
func (n *Node) localState(ctx context.Context) (*state.Snapshot, error) {
	f, err := n.localFSM(ctx)
	if err != nil {
		return nil, err
	}
	return f.state.Snapshot(), nil
}

// catchUp waits until this node has applied everything that was acknowledged before the call.
func (n *Node) catchUp(ctx context.Context) error {
	// No name begins with NUL: only the index is wanted.
	a, _, err := n.dispatcher.Do(ctx, granter.Request{Verb: granter.List, Name: "\x00"})
	if err != nil {
		return err
	}
	n.machine.waitForIndex(ctx, a.Index)
	return dispatch.ContextError(ctx)
}

// Watch implements [lease.Watcher] from this node's own state. It blocks until ctx ends, the node
// closes or fn returns an error. fn runs on the caller's goroutine and may call the node.
//
// With after 0, the initial state includes everything that any node acknowledged before the call.
// Later events may lag behind the leader, but never go backward. A watch that resumes at an index that
// this node has applied contacts no other node.
func (n *Node) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	if err := lease.CheckPrefix(prefix); err != nil {
		return err
	}
	ctx, cancel := n.dispatcher.UntilClosed(ctx)
	defer cancel()
	f, err := n.localFSM(ctx)
	if err == nil && (after == 0 || after > f.state.Index()) {
		err = n.catchUp(ctx)
	}
	if err == nil && after > f.state.Index() { // after comes from a lost cluster with a longer log
		after = 0
	}
	for resume := after > 0; err == nil; resume = true {
		events, index, changed := f.eventsAfter(prefix, after, resume)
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
		err = dispatch.ContextError(ctx)
	}
	return fmt.Errorf("watch leases: %w", err)
}

// eventsAfter returns the next events for a watcher that has seen everything up to after, the index that they reach,
// and a channel that is closed when there are more. If resume is false or some of the events are no longer retained, it
// returns the current state instead. It does not delay an apply, however large the state is.
func (f *fsm) eventsAfter(prefix string, after uint64, resume bool) (iter.Seq[lease.Event], uint64, <-chan struct{}) {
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
	maxHistory            = 4096        // History returns at most this many grants, the latest ones
	historyCatchUpTimeout = time.Second // how long History waits to catch up with the leader
)

// History returns past and live grants of the lease name, or of all leases if name is empty, oldest
// first. It omits grants that ended more than within ago by this node's clock; 0 omits none.
//
// The cluster keeps the latest 4,096 ended grants, at most 64 per lease, also across restarts. A
// result has at most 4,096 entries. This node responds even without a majority. If the leader is
// reachable, the result includes everything that was acknowledged before the call.
func (n *Node) History(ctx context.Context, name string, within time.Duration) ([]lease.Holding, error) {
	return n.filteredHistory(ctx, name, within, func(string) bool { return true })
}

// filteredHistory is History for only the leases that visible accepts.
func (n *Node) filteredHistory(ctx context.Context, name string, within time.Duration, visible func(name string) bool) ([]lease.Holding, error) {
	if name != "" {
		if err := lease.CheckName(name); err != nil {
			return nil, err
		}
	}
	f, err := n.localFSM(ctx)
	if err != nil {
		return nil, fmt.Errorf("history of leases: %w", err)
	}
	if !n.replica.Leaderless() { // history calls of clients run one at a time, so the waits would add up
		catchUpCtx, cancel := context.WithTimeout(ctx, historyCatchUpTimeout)
		defer cancel()
		_ = n.catchUp(catchUpCtx) // without a leader, the local state is the best available
	}
	f.mu.RLock()
	view, past := f.state.Snapshot(), f.history.Holdings(name)
	f.mu.RUnlock()
	var after time.Time
	if within > 0 {
		after = time.Now().Add(-within)
	}
	all := past.With(view, name, after)
	all = slices.DeleteFunc(all, func(h lease.Holding) bool { return !visible(h.Name) })
	return all[max(len(all)-maxHistory, 0):], nil
}
