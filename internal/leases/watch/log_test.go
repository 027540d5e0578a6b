package watch

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// recordGrant records one grant at the given index. data is the size of the lease's data in bytes.
func recordGrant(l *Log, index uint64, data int) {
	l.Record(index, []state.Command{{Kind: state.KindAcquire}}, []state.Result{{
		Code: state.OK, New: true, Lease: state.Lease{Name: fmt.Sprint(index), Owner: "x", Token: index, Data: make([]byte, data)},
	}})
}

func TestLog_DropsOldestEventsAndReportsTheGap(t *testing.T) {
	for _, c := range []struct {
		name string
		data int
		keep int
	}{
		{"by their number", 0, maxEvents},
		{"by their data", 64 << 10, maxDataBytes / (64 << 10)},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := New()
			last := uint64(c.keep + 10)
			for i := uint64(1); i <= last; i++ {
				recordGrant(l, i, c.data)
			}
			first := last - uint64(c.keep) + 1
			events, ok := eventsSince(l, first-1)
			if !ok || len(events) != c.keep || events[0].Index != first || events[len(events)-1].Index != last {
				t.Errorf("after %d: %d events, complete: %v", first-1, len(events), ok)
			}
			if _, ok := l.Since(first - 2); ok {
				t.Errorf("events after %d are reported as complete", first-2)
			}
			if events, ok := eventsSince(l, last); !ok || len(events) != 0 {
				t.Errorf("after the last: %d events, complete: %v", len(events), ok)
			}
		})
	}
}

// Events of one index are kept or forgotten together.
func TestLog_KeepsWholeEntries(t *testing.T) {
	l := New()
	cmds, results := make([]state.Command, maxEvents-1), make([]state.Result, maxEvents-1)
	for i := range cmds {
		cmds[i] = state.Command{Kind: state.KindAcquire}
		results[i] = state.Result{Code: state.OK, New: true, Lease: state.Lease{Name: "a", Owner: "x", Token: 1}}
	}
	l.Record(1, cmds, results)
	recordGrant(l, 2, 0)
	recordGrant(l, 3, 0)
	if events, ok := eventsSince(l, 1); !ok || len(events) != 2 {
		t.Errorf("after 1: %d events, complete: %v", len(events), ok)
	}
	if _, ok := l.Since(0); ok {
		t.Error("half of the first entry is reported as complete")
	}
}

func TestLog_WakesWatchers(t *testing.T) {
	l := New()
	changed := changedSince(l, 0)
	l.Record(1, []state.Command{{Kind: state.KindEpoch}}, []state.Result{{Code: state.OK}})
	select {
	case <-changed:
		t.Error("woken without a change")
	default:
	}
	recordGrant(l, 2, 0)
	<-changed
	changed = changedSince(l, 2)
	l.Reset(9)
	<-changed
	if _, ok := l.Since(2); ok {
		t.Error("events before a restored snapshot are reported as complete")
	}
	if events, ok := eventsSince(l, 9); !ok || len(events) != 0 {
		t.Errorf("after the snapshot: %d events, complete: %v", len(events), ok)
	}
}

func TestLog_RemembersReasonsWithinBounds(t *testing.T) {
	l := New()
	for i := uint64(1); i <= maxEndReasons+5; i++ {
		l.Record(i, []state.Command{{Kind: state.KindBreak}}, []state.Result{{
			Code: state.OK, Ended: []state.Lease{{Name: "a", Owner: "x", Token: i}},
		}})
	}
	if _, ok := l.Ended(5); ok || len(l.endReasons) != maxEndReasons || len(l.endedTokens) != maxEndReasons {
		t.Errorf("token 5 is known: %v; %d reasons, want %d", ok, len(l.endReasons), maxEndReasons)
	}
	if why, ok := l.Ended(6); !ok || why != lease.ReasonBroken {
		t.Errorf("token 6 ended as %q, %v", why, ok)
	}
}

func eventsSince(l *Log, after uint64) ([]lease.Event, bool) {
	batch, ok := l.Since(after)
	return batch.Events, ok
}

func changedSince(l *Log, after uint64) <-chan struct{} {
	batch, _ := l.Since(after)
	return batch.Changed
}

func TestLog_KeepsABacklogForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const last = maxBacklogEvents + 10
		l := New()
		l.KeepBacklog()
		for i := uint64(1); i <= last; i++ {
			recordGrant(l, i, 0)
		}
		if _, ok := l.Since(9); ok {
			t.Error("the backlog has no limit")
		}
		for after := uint64(10); after < last; after += maxEvents {
			batch, ok := l.Since(after)
			if !ok || len(batch.Events) != maxEvents || batch.Events[0].Index != after+1 || batch.Partial != (after+maxEvents < last) {
				t.Fatalf("after %d: %d events, partial: %t, complete: %t", after, len(batch.Events), batch.Partial, ok)
			}
			if batch.Partial {
				<-batch.Changed
			}
		}
		time.Sleep(backlogRetention)
		recordGrant(l, last+1, 0)
		if kept := l.events.All(); len(kept) != maxEvents || cap(kept) > 2*maxEvents {
			t.Errorf("%d events are kept in the space for %d, want %d", len(kept), cap(kept), maxEvents)
		}
	})
}
