package memstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// historyLen is the minimum number of recent changes that a Store keeps for watchers. A Store keeps at most twice that
// number. In the worst case, where each change has different data of the maximum size, they take 32 MiB.
const historyLen = 256

// history holds the latest changes of a Store, one event for each index.
type history struct {
	events  []lease.Event // grows to twice historyLen, so that it is rarely copied
	index   uint64        // index of the last change
	changed chan struct{} // closed at the next change
}

func newHistory() history { return history{changed: make(chan struct{})} }

// since returns the events after an index. ok is false if some were dropped, or if the index is in the future.
func (h *history) since(after uint64) (events []lease.Event, ok bool) {
	missing := h.index - after // events the watcher has not seen
	if after > h.index || missing > uint64(len(h.events)) {
		return nil, false
	}
	return h.events[uint64(len(h.events))-missing:], true
}

// endReason returns why g ended, or ReasonGone if that is no longer known.
func (h *history) endReason(g lease.Grant) lease.Reason {
	for _, e := range slices.Backward(h.events) {
		if e.Record.Name != g.Name || e.Record.Token != g.Token || e.Record.Owner != g.Owner {
			continue
		}
		switch e.Kind {
		case lease.EventExpired:
			return lease.ReasonExpired
		case lease.EventReleased:
			return lease.ReasonReleased
		case lease.EventBroken:
			return lease.ReasonBroken
		}
	}
	return lease.ReasonGone
}

// publish records a change of r and wakes the watchers.
func (s *Store) publish(kind lease.EventKind, r *record, now time.Duration) lease.Record {
	h := &s.history
	h.index++
	if kind != lease.EventData {
		r.index = h.index
	}
	rec := r.toRecord(now)
	if len(h.events) == 2*historyLen {
		h.events = slices.Clone(h.events[historyLen:])
	}
	h.events = append(h.events, lease.Event{Index: h.index, Kind: kind, Record: rec})
	close(h.changed)
	h.changed = make(chan struct{})
	return rec
}

// Watch calls fn for each change to the leases whose names start with prefix. See [lease.Watcher].
// fn runs on the caller's goroutine and may call the store. The store keeps at least the last 256
// changes; a watcher that falls further behind may get a new snapshot.
func (s *Store) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	if err := lease.CheckPrefix(prefix); err != nil {
		return err
	}
	known := after != 0
	for {
		events, index, changed, err := s.nextEvents(ctx, prefix, after, known)
		if err != nil {
			return fmt.Errorf("watch leases: %w", err)
		}
		for _, e := range events {
			if e.Kind != lease.EventSynced && !strings.HasPrefix(e.Record.Name, prefix) {
				continue
			}
			if ctx.Err() != nil {
				return fmt.Errorf("watch leases: %w", contextError(ctx))
			}
			e.Record = cloneRecord(e.Record)
			if err := fn(e); err != nil {
				return err
			}
		}
		after, known = index, true
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("watch leases: %w", contextError(ctx))
		case <-s.done:
			return fmt.Errorf("watch leases: %w", lease.ErrClosed)
		}
	}
}

// nextEvents returns the events after the index after, the index of the latest change, and a channel that is closed at
// the next change. If known is false, or if those events are no longer in the history, it returns the current state
// instead.
func (s *Store) nextEvents(ctx context.Context, prefix string, after uint64, known bool) (
	events []lease.Event, index uint64, changed <-chan struct{}, err error,
) {
	now, err := s.beginCall(ctx)
	if err != nil {
		return nil, 0, nil, err
	}
	defer s.endCall(now)
	h := &s.history
	past, ok := h.since(after)
	if known && ok {
		return slices.Clone(past), h.index, h.changed, nil
	}
	for _, r := range s.list(prefix, now) {
		events = append(events, lease.Event{Index: h.index, Kind: lease.EventState, Record: r})
	}
	events = append(events, lease.Event{Index: h.index, Kind: lease.EventSynced})
	return events, h.index, h.changed, nil
}

var _ lease.FullStore = (*Store)(nil)
