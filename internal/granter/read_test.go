package granter

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// Reads are linearizable: they need a round that begins after them.
func TestGranter_ReadsAreConfirmed(t *testing.T) {
	bubble(t, func(w *world) {
		token := w.got(w.do(acquireOf("a/1", "x", ttl)))
		w.got(w.do(acquireOf("b/1", "y", ttl)))
		for _, op := range []Request{{Verb: Get, Name: "a/1"}, {Verb: List, Name: "a/"}} {
			before, sent := len(w.quorum.rounds()), time.Now()
			r := w.do(op)
			l := w.records(r, 1)[0]
			if r.Index != w.log.machine.Index() || r.More {
				t.Errorf("got index %d, more %v, want %d and no more", r.Index, r.More, w.log.machine.Index())
			}
			if l.Name != "a/1" || l.Owner != "x" || l.Token != token || l.TTL != ttl || l.Remaining < ttl-time.Second {
				t.Errorf("record: got %v", l)
			}
			if starts := w.quorum.rounds(); len(starts) != before+1 || starts[before].Before(sent) {
				t.Errorf("rounds: got %d, want one begun after the read", len(starts)-before)
			}
		}
		w.fails(w.do(Request{Verb: Get, Name: "c"}), lease.ErrNotFound)
		w.quorum.set(func(q *fakeQuorum) { q.promised = 2 })
		w.fails(w.do(Request{Verb: Get, Name: "a/1"}), ErrNotLeader)
		w.fails(w.do(Request{Verb: List}), ErrNotLeader)
	})
}

// A list may be of some prefixes only.
func TestPage_Names(t *testing.T) {
	bubble(t, func(w *world) {
		for _, name := range []string{"a", "b", "b/1", "b/2", "bc", "c", "d/1", "e"} {
			w.got(w.do(acquireOf(name, "x", ttl)))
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

// However much there is, it can be listed page by page.
func TestGranter_ListComesInPages(t *testing.T) {
	for _, c := range []struct{ names, data, pages int }{
		{130, 60_000, 65}, {3, 64 << 10, 3}, {2*maxPageRecords + 1, 0, 3}, {maxPageRecords, 0, 1}, {0, 0, 1},
	} {
		t.Run(fmt.Sprintf("%d names with %d bytes", c.names, c.data), func(t *testing.T) {
			bubble(t, func(w *world) {
				data := bytes.Repeat([]byte("x"), c.data)
				for i := range c.names {
					name := fmt.Sprintf("a/%05d", i)
					l := w.command(state.Command{Kind: state.KindAcquire, Name: name, Owner: "x", TTL: time.Hour}).Lease
					w.command(state.Command{Kind: state.KindPut, Name: name, Token: l.Token, Data: data})
				}
				w.got(w.do(acquireOf("b", "x", ttl)))
				next, pages := 0, 0
				for r := (reply{Answer: Answer{More: true}}); r.More; pages++ {
					after := ""
					if next > 0 {
						after = fmt.Sprintf("a/%05d", next-1)
					}
					r = w.do(Request{Verb: List, Name: "a/", After: after})
					w.done(r)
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

// Whoever changes the data of a record must not make replicas differ.
func TestRecord_HasDataOfItsOwn(t *testing.T) { // G8
	l := state.Lease{Name: "a", Data: []byte("data")}
	clear(Record(l).Data)
	if string(l.Data) != "data" {
		t.Errorf("data of the state: got %q, want it as it was", l.Data)
	}
}

// Who waits is told in the order of the queue, each owner once, by a leader that is one.
func TestGranter_WaitersAreTold(t *testing.T) {
	bubble(t, func(w *world) {
		expect := func(want ...lease.Waiting) {
			t.Helper()
			synctest.Wait()
			r := w.do(Request{Verb: Waiters, Name: "a"})
			if w.done(r); !slices.Equal(r.Waiting, want) {
				t.Errorf("waiting: got %v, want %v", r.Waiting, want)
			}
		}
		expect()
		held := w.got(w.do(acquireOf("a", "x", ttl)))
		expect()
		ctx, leave := context.WithCancel(w.Context())
		y := w.asyncCtx(ctx, waitFor("a", "y", ttl))
		synctest.Wait()
		z := w.async(waitFor("a", "z", ttl))
		synctest.Wait()
		time.Sleep(time.Second)
		again := w.async(waitFor("a", "z", ttl))
		expect(lease.Waiting{Owner: "y", Waited: time.Second + trip}, lease.Waiting{Owner: "z", Waited: time.Second + trip})
		leave()
		w.fails(<-y, ErrNotLeader)
		w.done(w.do(releaseOf("a", "x", held)))
		w.got(<-z)
		w.got(<-again)
		expect()
		w.command(state.Command{Kind: state.KindBreak, Name: "a"})
		gate := make(chan struct{})
		w.log.set(once(state.KindAcquire, fate{hold: gate}))
		ctx, leave = context.WithCancel(w.Context())
		gone := w.asyncCtx(ctx, waitFor("a", "gone", ttl)) // its Acquire is under way
		expect(lease.Waiting{Owner: "gone", Waited: trip})
		leave()
		w.fails(<-gone, lease.ErrUnknownOutcome)
		expect()
		close(gate)
		w.quorum.set(func(q *fakeQuorum) { q.promised = 2 })
		w.fails(w.do(Request{Verb: Waiters, Name: "a"}), ErrNotLeader)
	})
}
