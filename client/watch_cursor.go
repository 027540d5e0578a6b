package client

import "github.com/raftlease/raftlease/lease"

// watchCursor is the position of a watch, across all the streams that it reads.
//
// Several events may share an index, and a stream can break between them. Every member reports the events of one
// index in the same order, so the next stream starts before that index and skips the events that were already seen.
type watchCursor struct {
	resumeAfter     uint64 // all events up to this index were seen; a new stream starts after it
	lastIndex       uint64 // index of the last event seen; never below resumeAfter
	seenAtLastIndex int    // number of events seen at lastIndex
	seenAnyEvent    bool   // whether any event was seen, which proves that the indexes belong to this cluster

	repeatsToSkip int           // events at lastIndex that the current stream will repeat
	partialState  []lease.Event // the incomplete state that the current stream is sending
}

func newWatchCursor(after uint64) watchCursor {
	return watchCursor{resumeAfter: after, lastIndex: after}
}

// startStream prepares for a new stream, which starts after p.resumeAfter.
func (p *watchCursor) startStream() { p.repeatsToSkip, p.partialState = p.seenAtLastIndex, nil }

// reset forgets the position, but keeps a partly received state.
func (p *watchCursor) reset() { *p = watchCursor{partialState: p.partialState} }

// advance consumes the next event of a stream, and returns the events to pass to the caller. The result is empty for a
// repeated event and for a part of an incomplete state. For the event that completes a state, the result is the whole
// state. Otherwise it is the event itself.
func (p *watchCursor) advance(e lease.Event) []lease.Event {
	switch e.Kind {
	case lease.EventState:
		p.partialState = append(p.partialState, e)
		return nil
	case lease.EventSynced:
		return p.acceptState(append(p.partialState, e), e.Index)
	}
	switch {
	case e.Index <= p.resumeAfter || e.Index < p.lastIndex:
		return nil
	case e.Index == p.lastIndex && p.repeatsToSkip > 0:
		p.repeatsToSkip--
		return nil
	case e.Index > p.lastIndex:
		p.resumeAfter, p.lastIndex, p.seenAtLastIndex, p.repeatsToSkip = p.lastIndex, e.Index, 0, 0
	}
	p.seenAtLastIndex++
	p.seenAnyEvent = true
	if e.Kind == "" { // a member's position, or a kind from a newer version, is counted, but not reported
		return nil
	}
	return []lease.Event{e}
}

// acceptState returns the events of a complete state, or nil if the state is older than the events already reported. A
// lagging member may send such a state, which would move the caller back in time. In that case, advance also skips the
// following changes until they reach the cursor's position.
func (p *watchCursor) acceptState(state []lease.Event, index uint64) []lease.Event {
	p.partialState = nil
	if p.seenAnyEvent && (index <= p.resumeAfter || index < p.lastIndex) {
		return nil
	}
	p.resumeAfter, p.lastIndex, p.seenAtLastIndex, p.repeatsToSkip, p.seenAnyEvent = index, index, 0, 0, true
	return state
}
