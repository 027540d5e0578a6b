package client

import "github.com/raftlease/raftlease/lease"

// watchCursor is the position of a watch, across all the streams that it reads.
//
// Several events may share an index, and a stream can break between them. Every member reports the events of one
// index in the same order, so the next stream starts before that index and skips the events that were already seen.
type watchCursor struct {
	after     uint64 // all events up to this index were seen; a new stream starts here
	lastIndex uint64 // index of the last event seen; never below after
	seen      int    // number of events seen at lastIndex
	started   bool   // an event was seen, so the indexes belong to this cluster

	skip         int           // events at lastIndex that the current stream will repeat
	partialState []lease.Event // the incomplete state that the current stream is sending
}

func newWatchCursor(after uint64) watchCursor { return watchCursor{after: after, lastIndex: after} }

// startStream prepares for a new stream, which starts at p.after.
func (p *watchCursor) startStream() { p.skip, p.partialState = p.seen, nil }

// reset forgets the position, but keeps a partly received state.
func (p *watchCursor) reset() { *p = watchCursor{partialState: p.partialState} }

// advance consumes the next event of a stream, and returns the events to report: that event, none, or a complete
// state.
func (p *watchCursor) advance(e lease.Event) []lease.Event {
	switch e.Kind {
	case lease.EventState:
		p.partialState = append(p.partialState, e)
		return nil
	case lease.EventSynced:
		return p.acceptState(append(p.partialState, e), e.Index)
	}
	switch {
	case e.Index <= p.after || e.Index < p.lastIndex:
		return nil
	case e.Index == p.lastIndex && p.skip > 0:
		p.skip--
		return nil
	case e.Index > p.lastIndex:
		p.after, p.lastIndex, p.seen, p.skip = p.lastIndex, e.Index, 0, 0
	}
	p.seen++
	p.started = true
	if e.Kind == "" { // a kind from a newer version is counted, but not reported
		return nil
	}
	return []lease.Event{e}
}

// acceptState returns a complete state for reporting, unless it is older than the events already reported. A lagging
// member may send such a state, which would move the caller back in time. The changes that follow it are then skipped
// up to the current position.
func (p *watchCursor) acceptState(state []lease.Event, index uint64) []lease.Event {
	p.partialState = nil
	if p.started && (index <= p.after || index < p.lastIndex) {
		return nil
	}
	p.after, p.lastIndex, p.seen, p.skip, p.started = index, index, 0, 0, true
	return state
}
