// Package history keeps a bounded record of past grants, leaders and missing members, for the status
// page and Node.History. No decision rests on it. Lease events come from the Raft log, carry the time
// of the leader that wrote them, and are saved in snapshots. Other events are this node's own
// observations, by its own clock.
package history

import (
	"slices"
	"sync"
	"time"
)

// Bounds of what is kept.
const (
	keepRecent = 4096 // events of all kinds
	keepOlder  = 1000 // events before them that matter
)

// Log is the events that a node has seen. Safe for concurrent use.
type Log struct {
	began time.Time

	mu       sync.Mutex
	number   uint64 // of the latest event
	floor    uint64 // all events after this number are in recent
	full     time.Time
	recent   Window[Event]
	older    []Event
	holdings holdings
	changed  chan struct{} // closed with the next event; nil while nobody waits
}

// New returns an empty log, which begins now.
func New() *Log {
	now := time.Now()
	return &Log{began: now, full: now, holdings: newHoldings()}
}

// Add takes in what happened at one moment, which is now unless At is set.
func (l *Log) Add(events ...Event) {
	if len(events) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	for _, e := range events {
		l.number++
		e.Number = l.number
		if e.At.IsZero() {
			e.At = now
		}
		switch e.Kind {
		case Granted:
			l.holdings.begin(e)
		case Released, HandedOver, Expired, Broken:
			e.Held = l.holdings.end(e)
		}
		if e.At.After(now) { // the leader's clock is ahead of this one
			e.At = now
		}
		l.recent.Add(e)
	}
	l.trim()
	l.wake()
}

// trim moves what is too old and matters, with what stands in the same log entry, such as
// the grant to the next holder.
func (l *Log) trim() {
	for recent := l.recent.All(); len(recent) > keepRecent; recent = l.recent.All() {
		n := 1
		for first := recent[0]; first.Index > 0 && n < len(recent) && recent[n].Index == first.Index; {
			n++
		}
		if entry := recent[:n]; slices.ContainsFunc(entry, Event.matters) {
			l.older = append(l.older, entry...)
		}
		l.floor, l.full = recent[n-1].Number, recent[n-1].At
		l.recent.Drop(n)
	}
	if n := len(l.older) - keepOlder; n > 0 {
		l.older = slices.Delete(l.older, 0, n)
	}
}

func (l *Log) wake() {
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// Skip says that changes of leases were missed: the state was replaced by a snapshot with these
// notes (Holdings.Notes).
func (l *Log) Skip(notes []byte) {
	before := restored(notes)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holdings = before
	l.older = append(l.older, slices.DeleteFunc(l.recent.All(), func(e Event) bool { return !e.matters() })...)
	l.recent = Window[Event]{}
	l.number++ // so that whoever has seen everything starts anew, too
	l.floor, l.full = l.number, time.Now()
	l.trim()
	l.wake()
}

// Since returns the events after a number, and a channel that is closed with the next one.
// ok is false when some of them are gone: look at the present, then.
func (l *Log) Since(after uint64) (events []Event, changed <-chan struct{}, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	if after < l.floor || after > l.number {
		return nil, l.changed, false
	}
	i, _ := slices.BinarySearchFunc(l.recent.All(), after+1, func(e Event, n uint64) int { return int(int64(e.Number) - int64(n)) })
	return slices.Clone(l.recent.All()[i:]), l.changed, true
}

// Past is everything that a Log has kept.
type Past struct {
	Number uint64    // of the latest event
	Began  time.Time // when the log began
	Full   time.Time // since when it has routine, too
	Events []Event
	Live   Begins
}

// Past returns everything that is kept.
func (l *Log) Past() Past {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Past{Number: l.number, Began: l.began, Full: l.full, Events: slices.Concat(l.older, l.recent.All()), Live: l.holdings.live}
}
