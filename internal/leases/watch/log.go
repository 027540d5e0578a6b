// Package watch keeps the recent changes of the leases for watchers, and the reasons why recent
// grants ended.
package watch

import (
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/leases/history"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// Limits of the events and end reasons that a node keeps.
const (
	maxEvents     = 4096
	maxDataBytes  = 8 << 20 // bytes of data in the kept events
	maxEndReasons = 8192
)

// A member that catches up applies entries much faster than the leader did, and would overtake a watcher that has kept up
// with the load so far. So it keeps up to maxBacklogEvents, until backlogRetention after the catch-up.
const (
	maxBacklogEvents = 1 << 16
	backlogRetention = time.Minute
)

// Log holds the latest changes of the state, in the order in which this node applied them, and the reasons why the
// latest grants ended. It is not replicated, and no decision depends on it. It is safe for concurrent use.
type Log struct {
	mu            sync.Mutex
	events        history.Window[lease.Event]
	dataBytes     int    // bytes of data in events
	completeAfter uint64 // all changes after this index are in events
	changed       chan struct{}
	backlogUntil  time.Time // see KeepBacklog

	endReasons  map[uint64]lease.Reason // by token
	endedTokens []uint64                // the keys of endReasons, the oldest first
}

// New returns an empty Log.
func New() *Log {
	return &Log{changed: make(chan struct{}), endReasons: map[uint64]lease.Reason{}}
}

// KeepBacklog raises the limit on events for a while, because this node is about to apply a backlog of entries.
func (l *Log) KeepBacklog() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.backlogUntil = time.Now().Add(backlogRetention)
}

// Record adds the changes that one log entry made.
func (l *Log) Record(index uint64, cmds []state.Command, results []state.Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.events.All())
	for i, c := range cmds {
		r := results[i]
		switch {
		case r.Code != state.OK:
		case c.Kind == state.KindAcquire && r.New:
			l.add(index, lease.EventGranted, r.Lease)
		case c.Kind == state.KindAcquire, c.Kind == state.KindRenew:
			l.add(index, lease.EventExtended, r.Lease)
		case c.Kind == state.KindPut:
			l.add(index, lease.EventData, r.Lease)
		}
		for _, ended := range r.Ended {
			kind, reason := classifyEnd(c.Kind)
			l.add(index, kind, ended)
			l.recordEnd(ended.Token, reason)
		}
	}
	if len(l.events.All()) == before {
		return
	}
	l.trim()
	close(l.changed)
	l.changed = make(chan struct{})
}

func classifyEnd(k state.Kind) (lease.EventKind, lease.Reason) {
	switch k {
	case state.KindExpire:
		return lease.EventExpired, lease.ReasonExpired
	case state.KindBreak:
		return lease.EventBroken, lease.ReasonBroken
	}
	return lease.EventReleased, lease.ReasonReleased
}

func (l *Log) add(index uint64, kind lease.EventKind, changed state.Lease) {
	l.events.Add(lease.Event{Index: index, Kind: kind, Record: sharedRecord(changed)})
	l.dataBytes += len(changed.Data)
}

// sharedRecord returns the record of l without copying its data, which the state replaces and never changes. The several events
// of one write would otherwise each keep a copy.
func sharedRecord(l state.Lease) lease.Record {
	data := l.Data
	l.Data = nil
	r := granter.Record(l)
	r.Data = data
	return r
}

func (l *Log) recordEnd(token uint64, reason lease.Reason) {
	l.endReasons[token] = reason
	l.endedTokens = append(l.endedTokens, token)
	if len(l.endedTokens) > maxEndReasons {
		delete(l.endReasons, l.endedTokens[0])
		l.endedTokens = l.endedTokens[1:]
	}
}

// trim drops the oldest events that exceed the limits. It drops all events of a log entry together, so that every
// change after the index completeAfter is still present.
func (l *Log) trim() {
	n, all, limit := 0, l.events.All(), maxEvents
	if time.Now().Before(l.backlogUntil) {
		limit = maxBacklogEvents
	}
	for n < len(all) && (len(all)-n > limit || l.dataBytes > maxDataBytes) {
		l.completeAfter = all[n].Index
		for n < len(all) && all[n].Index == l.completeAfter {
			l.dataBytes -= len(all[n].Record.Data)
			n++
		}
	}
	l.events.Drop(n)
	if n > maxEvents {
		l.events.Shrink()
	}
}

// Reset drops all events, because a snapshot at index has replaced the state.
func (l *Log) Reset(index uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events, l.dataBytes, l.completeAfter = history.Window[lease.Event]{}, 0, index
	close(l.changed)
	l.changed = make(chan struct{})
}

// Batch is the events that follow an index. They share their data with the state, so the caller must not modify it.
type Batch struct {
	Events []lease.Event // all events of one or more log entries, or none
	// Partial means that further events follow. A batch is limited, because each watcher gets its own copy.
	Partial bool
	// Changed is closed when further events follow.
	Changed <-chan struct{}
}

// Since returns the events after an index. ok is false if some of them were dropped, and only Changed is then set.
func (l *Log) Since(after uint64) (batch Batch, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if after < l.completeAfter {
		return Batch{Changed: l.changed}, false
	}
	all := l.events.All()
	first := len(all)
	for first > 0 && all[first-1].Index > after {
		first--
	}
	end := min(first+maxEvents, len(all))
	for end < len(all) && all[end].Index == all[end-1].Index {
		end++
	}
	batch = Batch{Events: slices.Clone(all[first:end]), Partial: end < len(all), Changed: l.changed}
	if batch.Partial {
		closed := make(chan struct{})
		close(closed)
		batch.Changed = closed
	}
	return batch, true
}

// Ended returns why the grant with this token ended, if it is still known.
func (l *Log) Ended(token uint64) (lease.Reason, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	why, ok := l.endReasons[token]
	return why, ok
}

// State returns the leases under prefix as events, followed by lease.EventSynced. The caller must not modify their data.
func State(view *state.Snapshot, prefix string) iter.Seq[lease.Event] {
	return func(yield func(lease.Event) bool) {
		for l := range view.All(prefix) {
			if !yield(lease.Event{Index: view.Index(), Kind: lease.EventState, Record: sharedRecord(l)}) {
				return
			}
		}
		yield(lease.Event{Index: view.Index(), Kind: lease.EventSynced})
	}
}
