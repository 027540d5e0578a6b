// Package history keeps a bounded record of past grants, leaders and missing members, for the status page and
// Node.History. No decision depends on it. Lease events come from the Raft log, carry the time of the leader that wrote
// them, and are saved in snapshots. Other events are this node's own observations, by its own clock.
package history

import (
	"slices"
	"sync"
	"time"
)

// Limits on the number of retained events.
const (
	maxRecentEvents = 4096 // the newest events, of all kinds
	maxOlderEvents  = 1000 // notable events that are older than the recent events
)

// Log holds the events that a node has observed. It is safe for concurrent use.
type Log struct {
	createdAt time.Time

	mu                  sync.Mutex
	lastNumber          uint64
	completeAfterNumber uint64 // recent holds every event with a higher number
	completeSince       time.Time
	recent              Window[Event]
	olderNotable        []Event
	grants              grantLog
	changed             chan struct{} // closed by the next event; nil while no caller waits
}

// New returns an empty log that starts now.
func New() *Log {
	now := time.Now()
	return &Log{createdAt: now, completeSince: now, grants: newGrantLog()}
}

// Add records events that happened together. An event without At gets the current time.
func (l *Log) Add(events ...Event) {
	if len(events) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for _, e := range events {
		l.lastNumber++
		e.Number = l.lastNumber
		if e.At.IsZero() {
			e.At = now
		}
		switch e.Kind {
		case Granted:
			l.grants.recordStart(e)
		case Released, HandedOver, Expired, Broken:
			e.Held = l.grants.recordEnd(e)
		}
		if e.At.After(now) { // the leader's clock is ahead of this node's clock
			e.At = now
		}
		l.recent.Add(e)
	}
	l.dropOldEvents()
	l.wakeReaders()
}

// dropOldEvents drops the oldest recent events. A notable event moves to l.olderNotable together with the other events
// of its log entry, such as the grant to the next holder.
func (l *Log) dropOldEvents() {
	for recent := l.recent.All(); len(recent) > maxRecentEvents; recent = l.recent.All() {
		n := 1
		for first := recent[0]; first.Index > 0 && n < len(recent) && recent[n].Index == first.Index; {
			n++
		}
		if entry := recent[:n]; slices.ContainsFunc(entry, Event.isNotable) {
			l.olderNotable = append(l.olderNotable, entry...)
		}
		l.completeAfterNumber, l.completeSince = recent[n-1].Number, recent[n-1].At
		l.recent.Drop(n)
	}
	if n := len(l.olderNotable) - maxOlderEvents; n > 0 {
		l.olderNotable = slices.Delete(l.olderNotable, 0, n)
	}
}

func (l *Log) wakeReaders() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Restore records that the state was replaced by a snapshot, which means that this node has missed lease events. notes
// is the history stored in the snapshot, as encoded by Holdings.Encode.
func (l *Log) Restore(notes []byte) {
	before := decodeNotes(notes)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.grants = before
	l.olderNotable = append(l.olderNotable, slices.DeleteFunc(l.recent.All(), func(e Event) bool { return !e.isNotable() })...)
	l.recent = Window[Event]{}
	l.lastNumber++ // forces every reader to reload, even one that has seen all events
	l.completeAfterNumber, l.completeSince = l.lastNumber, time.Now()
	l.dropOldEvents()
	l.wakeReaders()
}

// Since returns the events after the given number, and a channel that the next event closes. ok is false if some of
// those events have been dropped; the caller must then reload the current state.
func (l *Log) Since(after uint64) (events []Event, changed <-chan struct{}, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	if after < l.completeAfterNumber || after > l.lastNumber {
		return nil, l.changed, false
	}
	i, _ := slices.BinarySearchFunc(l.recent.All(), after+1, func(e Event, n uint64) int { return int(int64(e.Number) - int64(n)) })
	return slices.Clone(l.recent.All()[i:]), l.changed, true
}

// Snapshot is a copy of the events that a Log retains.
type Snapshot struct {
	Number        uint64    // number of the latest event
	Started       time.Time // when the log was created
	CompleteSince time.Time // Events is complete from this time on; before it, routine events were dropped
	Events        []Event
	Live          GrantStarts
}

// Snapshot returns all retained events.
func (l *Log) Snapshot() Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Snapshot{Number: l.lastNumber, Started: l.createdAt, CompleteSince: l.completeSince, Events: slices.Concat(l.olderNotable, l.recent.All()), Live: l.grants.live}
}
