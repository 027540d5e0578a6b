package history

import (
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"
)

func eventNumbers(events []Event) (all []uint64) {
	for _, e := range events {
		all = append(all, e.Number)
	}
	return all
}

func TestLog_SinceResumesAfterNumber(t *testing.T) {
	l := New()
	l.Add(Event{Kind: MemberLost, Node: "a"}, Event{Kind: MemberBack, Node: "a"})
	events, changed, ok := l.Since(1)
	if got := eventNumbers(events); !ok || !reflect.DeepEqual(got, []uint64{2}) {
		t.Errorf("after 1: %v, %v, want event 2", got, ok)
	}
	select {
	case <-changed:
		t.Error("the channel was closed without an event")
	default:
	}
	l.Add(Event{Kind: MemberLost, Node: "b"})
	<-changed
	events, _, ok = l.Since(3)
	if !ok || len(events) > 0 {
		t.Errorf("after 3: %v, %v, want nothing", events, ok)
	}
	_, _, ok = l.Since(4)
	if ok {
		t.Error("Since accepted a future event number")
	}
}

func TestLog_ReportsGrantDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New()
		l.Add(Event{Kind: Granted, Name: "x", Token: 7})
		time.Sleep(3 * time.Second)
		l.Add(Event{Kind: Expired, Name: "x", Token: 7}, Event{Kind: Released, Name: "y", Token: 6})
		events, _, _ := l.Since(1)
		if events[0].Held != 3*time.Second || events[1].Held != 0 {
			t.Errorf("held for %v and %v, want 3s and 0 for what began before the log", events[0].Held, events[1].Held)
		}
		if since, _ := l.Snapshot().Live.Lookup(7); !since.IsZero() {
			t.Errorf("7 is live since %v, want it ended", since)
		}
	})
}

// A notable event is retained longer than routine events. A grant in the same log entry is retained with it.
func TestLog_RetainsNotableEventsLonger(t *testing.T) {
	l := New()
	l.Add(Event{Kind: Expired, Index: 1, Name: "x", Token: 1}, Event{Kind: Granted, Index: 1, Name: "x", Token: 2})
	for i := range maxRecentEvents {
		l.Add(Event{Kind: Granted, Index: uint64(i + 2), Name: fmt.Sprint(i), Token: uint64(i + 3)})
	}
	p := l.Snapshot()
	if got := eventNumbers(p.Events[:3]); !reflect.DeepEqual(got, []uint64{1, 2, 3}) || len(p.Events) != maxRecentEvents+2 {
		t.Errorf("%d events from %v on, want the expiry and its grant before %d others", len(p.Events), got, maxRecentEvents)
	}
	if _, _, ok := l.Since(1); ok {
		t.Error("Since(1) succeeded although events were dropped")
	}
	for i := range 2 * maxRecentEvents {
		l.Add(Event{Kind: Broken, Index: uint64(i + maxRecentEvents + 2)})
	}
	if n := len(l.Snapshot().Events); n != maxRecentEvents+maxOlderEvents {
		t.Errorf("%d events are kept, want %d", n, maxRecentEvents+maxOlderEvents)
	}
}

// A reader must reload the current state after events were missed.
func TestLog_RestoreInvalidatesReaders(t *testing.T) {
	l := New()
	l.Add(Event{Kind: Granted, Token: 1}, Event{Kind: Granted, Token: 2}, Event{Kind: MemberLost, Node: "a"})
	l.Restore(nil)
	if _, _, ok := l.Since(3); ok {
		t.Error("Since did not report the missed events")
	}
	p := l.Snapshot()
	if len(p.Events) != 1 || p.Events[0].Kind != MemberLost || len(p.Live) != 0 {
		t.Errorf("kept: %+v, want only the lost member", p)
	}
	if _, _, ok := l.Since(p.Number); !ok {
		t.Error("Since failed for a reader that has reloaded")
	}
}
