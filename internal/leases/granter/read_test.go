package granter

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// A read is linearizable: it waits for a quorum check that starts after it arrives.
func TestGranter_ReadsNeedAQuorumCheck(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a/1", "x", ttl)))
		w.wantToken(w.do(acquireReq("b/1", "y", ttl)))
		for _, op := range []Request{{Verb: Get, Name: "a/1"}, {Verb: List, Name: "a/"}} {
			before, sent := len(w.quorum.checkTimes()), time.Now()
			r := w.do(op)
			l := w.wantRecords(r, 1)[0]
			if r.Index != w.log.machine.Index() || r.More {
				t.Errorf("got index %d, more %v, want %d and no more", r.Index, r.More, w.log.machine.Index())
			}
			if l.Name != "a/1" || l.Owner != "x" || l.Token != token || l.TTL != ttl || l.Remaining < ttl-time.Second {
				t.Errorf("record: got %v", l)
			}
			if starts := w.quorum.checkTimes(); len(starts) != before+1 || starts[before].Before(sent) {
				t.Errorf("quorum checks: got %d, want one begun after the read", len(starts)-before)
			}
		}
		w.wantError(w.do(Request{Verb: Get, Name: "c"}), lease.ErrNotFound)
		w.quorum.update(func(q *fakeQuorum) { q.promisedTerm = 2 })
		w.wantError(w.do(Request{Verb: Get, Name: "a/1"}), ErrNotExecuted)
		w.wantError(w.do(Request{Verb: List}), ErrNotExecuted)
	})
}

// A list can be restricted to several prefixes.
func TestPage_Names(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		for _, name := range []string{"a", "b", "b/1", "b/2", "bc", "c", "d/1", "e"} {
			w.wantToken(w.do(acquireReq(name, "x", ttl)))
		}
		for _, c := range []struct {
			prefix, after string
			among, want   []string
		}{
			{"", "", []string{"b", "d"}, []string{"b", "b/1", "b/2", "bc", "d/1"}},
			{"", "b/1", []string{"b", "d"}, []string{"b/2", "bc", "d/1"}},
			{"", "d", []string{"b", "d"}, []string{"d/1"}},
			{"b/", "", []string{"b", "d"}, []string{"b/1", "b/2"}},
			{"b", "", []string{"b/2", "d"}, []string{"b/2"}},
			{"", "", []string{"\x00"}, nil},
		} {
			var got []string
			for _, r := range Page(w.log.machine.Snapshot(), Request{Name: c.prefix, After: c.after, Names: c.among}).Records {
				got = append(got, r.Name)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%q after %q among %q: got %q, want %q", c.prefix, c.after, c.among, got, c.want)
			}
		}
	})
}

// Any number of leases can be listed page by page.
func TestGranter_ListComesInPages(t *testing.T) {
	for _, c := range []struct{ names, data, pages int }{
		{130, 60_000, 65}, {3, 64 << 10, 3}, {2*maxPageRecords + 1, 0, 3}, {maxPageRecords, 0, 1}, {0, 0, 1},
	} {
		t.Run(fmt.Sprintf("%d names with %d bytes", c.names, c.data), func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				data := bytes.Repeat([]byte("x"), c.data)
				for i := range c.names {
					name := fmt.Sprintf("a/%05d", i)
					l := w.injectCommand(state.Command{Kind: state.KindAcquire, Name: name, Owner: "x", TTL: time.Hour}).Lease
					w.injectCommand(state.Command{Kind: state.KindPut, Name: name, Token: l.Token, Data: data})
				}
				w.wantToken(w.do(acquireReq("b", "x", ttl)))
				next, pages := 0, 0
				for r := (result{Response: Response{More: true}}); r.More; pages++ {
					after := ""
					if next > 0 {
						after = fmt.Sprintf("a/%05d", next-1)
					}
					r = w.do(Request{Verb: List, Name: "a/", After: after})
					w.wantOK(r)
					size := 0
					for _, l := range r.Records {
						if want := fmt.Sprintf("a/%05d", next); l.Name != want || len(l.Data) != c.data || l.Remaining <= 0 {
							t.Fatalf("got %q with %d bytes for another %v, want %q", l.Name, len(l.Data), l.Remaining, want)
						}
						size += len(l.Name) + len(l.Owner) + len(l.Data)
						next++
					}
					if size > maxPageBytes || len(r.Records) > maxPageRecords {
						t.Errorf("a page has %d records of %d bytes", len(r.Records), size)
					}
				}
				if next != c.names || pages != c.pages {
					t.Errorf("got %d names on %d pages, want %d on %d", next, pages, c.names, c.pages)
				}
			})
		})
	}
}

// A caller that modifies a record's data must not make replicas diverge.
func TestRecord_CopiesData(t *testing.T) { // G8
	l := state.Lease{Name: "a", Data: []byte("data")}
	clear(Record(l).Data)
	if string(l.Data) != "data" {
		t.Errorf("data of the state: got %q, want it as it was", l.Data)
	}
}

// Waiters lists each owner once, in queue order, and needs a quorum check.
func TestGranter_ListsWaiters(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		expect := func(want ...lease.Waiting) {
			t.Helper()
			synctest.Wait()
			r := w.do(Request{Verb: Waiters, Name: "a"})
			w.wantOK(r)
			if !slices.Equal(r.Waiting, want) {
				t.Errorf("waiting: got %v, want %v", r.Waiting, want)
			}
		}
		expect()
		held := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		expect()
		ctx, leave := context.WithCancel(w.Context())
		y := w.startCtx(ctx, waitReq("a", "y", ttl))
		synctest.Wait()
		z := w.start(waitReq("a", "z", ttl))
		synctest.Wait()
		time.Sleep(time.Second)
		again := w.start(waitReq("a", "z", ttl))
		expect(lease.Waiting{Owner: "y", Waited: time.Second + roundTrip}, lease.Waiting{Owner: "z", Waited: time.Second + roundTrip})
		leave()
		w.wantError(<-y, ErrNotExecuted)
		w.wantOK(w.do(releaseReq("a", "x", held)))
		w.wantToken(<-z)
		w.wantToken(<-again)
		expect()
		w.injectCommand(state.Command{Kind: state.KindBreak, Name: "a"})
		gate := make(chan struct{})
		w.log.setScript(onFirst(state.KindAcquire, entryFaults{blockUntil: gate}))
		ctx, leave = context.WithCancel(w.Context())
		gone := w.startCtx(ctx, waitReq("a", "gone", ttl)) // its Acquire is in flight
		expect(lease.Waiting{Owner: "gone", Waited: roundTrip})
		leave()
		w.wantError(<-gone, lease.ErrUnknownOutcome)
		expect()
		close(gate)
		w.quorum.update(func(q *fakeQuorum) { q.promisedTerm = 2 })
		w.wantError(w.do(Request{Verb: Waiters, Name: "a"}), ErrNotExecuted)
	})
}
