package client

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/raftlease/raftlease/internal/testkit/seed"
	"github.com/raftlease/raftlease/lease"
)

// eventHistory is the sequence of events that the members of a cluster report to a watch.
type eventHistory []lease.Event

func drawHistory(t *rapid.T) eventHistory {
	var h eventHistory
	index := uint64(0)
	for n := rapid.IntRange(1, 30).Draw(t, "events"); len(h) < n; {
		index += rapid.Uint64Range(1, 3).Draw(t, "step")
		for range rapid.IntRange(1, 4).Draw(t, "of one index") {
			kind := rapid.SampledFrom([]lease.EventKind{lease.EventGranted, lease.EventExtended, ""}).Draw(t, "kind")
			// Give each event a unique token, so that events with the same index can be told apart.
			h = append(h, lease.Event{Index: index, Kind: kind, Record: lease.Record{Name: "x", Token: uint64(len(h) + 1)}})
		}
	}
	return h
}

// stream returns what a member sends for a watch that starts after the given index. If after is 0, or the member has
// forgotten those changes, it first sends its state as of position upTo.
func (h eventHistory) stream(after uint64, upTo int, forgotten bool) []lease.Event {
	var out []lease.Event
	if after == 0 || forgotten {
		at := uint64(0)
		if upTo > 0 {
			at = h[upTo-1].Index
		}
		out = append(out, lease.Event{Index: at, Kind: lease.EventState}, lease.Event{Index: at, Kind: lease.EventState},
			lease.Event{Index: at, Kind: lease.EventSynced})
		after = at
	}
	for _, e := range h {
		if e.Index > after {
			out = append(out, e)
		}
	}
	return out
}

// endOfIndex advances the position upTo past the remaining events with the same index, because a state includes only
// whole log entries.
func (h eventHistory) endOfIndex(upTo int) int {
	for upTo > 0 && upTo < len(h) && h[upTo].Index == h[upTo-1].Index {
		upTo++
	}
	return upTo
}

func TestWatchCursor_LosesNothingAndRepeatsNothing(t *testing.T) {
	rapid.Check(seed.Rapid(t), func(t *rapid.T) {
		h := drawHistory(t)
		var seen []lease.Event
		p := newWatchCursor(0)
		for cuts := rapid.IntRange(0, 8).Draw(t, "cuts"); cuts >= 0; cuts-- {
			upTo := h.endOfIndex(rapid.IntRange(0, len(h)).Draw(t, "member knows"))
			all := h.stream(p.resumeAfter, upTo, rapid.Bool().Draw(t, "forgotten"))
			if cuts > 0 {
				all = all[:rapid.IntRange(0, len(all)).Draw(t, "cut")]
			}
			p.startStream()
			for _, e := range all {
				seen = append(seen, p.advance(e)...)
			}
		}

		// Check the reported events against h. A state covers all changes up to its index, and any other event must be
		// the next change in h.
		at := 0 // number of events of h that were reported
		for i, e := range seen {
			switch e.Kind {
			case lease.EventState:
				if next := seen[i+1]; next.Kind != lease.EventState && next.Kind != lease.EventSynced {
					t.Fatalf("a state was cut short: %v", seen)
				}
			case lease.EventSynced:
				reported := at
				for at = 0; at < len(h) && h[at].Index <= e.Index; at++ {
				}
				if at < reported {
					t.Fatalf("a state of index %d came after event %d: %v", e.Index, reported, seen)
				}
			default:
				for at < len(h) && h[at].Kind == "" {
					at++
				}
				if at == len(h) || !reflect.DeepEqual(e, h[at]) {
					t.Fatalf("event %d is %+v: %v of %v", at, e, seen, h)
				}
				at++
			}
		}
		for at < len(h) && h[at].Kind == "" {
			at++
		}
		if at != len(h) {
			t.Fatalf("%d of %d events were reported: %v of %v", at, len(h), seen, h)
		}
	})
}
