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
	maxRecentEvents = 4096 // events of all kinds
	maxOlderEvents  = 1000 // notable events that precede the recent ones
)

// Log holds the events that a node has observed. It is safe for concurrent use.
type Log struct {
	started time.Time

	mu            sync.Mutex
	lastNumber    uint64
	completeAfter uint64 // all events after this number are in recent
	completeSince time.Time
	recent        Window[Event]
	older         []Event
	grants        grantLog
	changed       chan struct{} // closed by the next event; nil while no caller waits
}

// New returns an empty log that starts now.
func New() *Log {
	now := time.Now()
	return &Log{started: now, completeSince: now, grants: newGrantLog()}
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
		if e.At.After(now) { // the leader's clock is ahead of this one
			e.At = now
		}
		l.recent.Add(e)
	}
	l.trim()
	l.notify()
}

// trim drops the oldest recent events. A notable event moves to l.older together with the other events of its log
// entry, such as the grant to the next holder.
func (l *Log) trim() {
	for recent := l.recent.All(); len(recent) > maxRecentEvents; recent = l.recent.All() {
		n := 1
		for first := recent[0]; first.Index > 0 && n < len(recent) && recent[n].Index == first.Index; {
			n++
		}
		if entry := recent[:n]; slices.ContainsFunc(entry, Event.isNotable) {
			l.older = append(l.older, entry...)
		}
		l.completeAfter, l.completeSince = recent[n-1].Number, recent[n-1].At
		l.recent.Drop(n)
	}
	if n := len(l.older) - maxOlderEvents; n > 0 {
		l.older = slices.Delete(l.older, 0, n)
	}
}

func (l *Log) notify() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Restore records that the state was replaced by a snapshot, so lease events were missed. notes is the snapshot's
// history, from Holdings.Encode.
func (l *Log) Restore(notes []byte) {
	before := decodeNotes(notes)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.grants = before
	l.older = append(l.older, slices.DeleteFunc(l.recent.All(), func(e Event) bool { return !e.isNotable() })...)
	l.recent = Window[Event]{}
	l.lastNumber++ // so that even an up-to-date reader reloads
	l.completeAfter, l.completeSince = l.lastNumber, time.Now()
	l.trim()
	l.notify()
}

// Since returns the events after the given number, and a channel that the next event closes. ok is false if some of
// those events have been dropped; the caller must then reload the current state.
func (l *Log) Since(after uint64) (events []Event, changed <-chan struct{}, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	if after < l.completeAfter || after > l.lastNumber {
		return nil, l.changed, false
	}
	i, _ := slices.BinarySearchFunc(l.recent.All(), after+1, func(e Event, n uint64) int { return int(int64(e.Number) - int64(n)) })
	return slices.Clone(l.recent.All()[i:]), l.changed, true
}

// Snapshot is a copy of the events that a Log retains.
type Snapshot struct {
	Number        uint64    // of the latest event
	Started       time.Time // when the log was created
	CompleteSince time.Time // from this time on, Events also has all routine events
	Events        []Event
	Live          GrantStarts
}

// Snapshot returns all retained events.
func (l *Log) Snapshot() Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Snapshot{Number: l.lastNumber, Started: l.started, CompleteSince: l.completeSince, Events: slices.Concat(l.older, l.recent.All()), Live: l.grants.live}
}
