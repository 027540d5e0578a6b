package granter

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/lease"
)

func setReq(owner string, names ...string) Request {
	return AwaitRequest(leasename.Group{Names: names}, owner, ttl)
}

// A set holds nothing while it waits, and keeps its age when it moves to another name's queue.
func TestAwaitAll_MovesToTheNameThatIsTaken(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		a, b := w.wantToken(w.do(acquireReq("a", "x", ttl))), w.wantToken(w.do(acquireReq("b", "x", ttl)))
		set := w.start(setReq("set", "a", "b"))
		time.Sleep(time.Millisecond)
		later := w.start(waitReq("b", "later", ttl))
		synctest.Wait()
		w.wantOK(w.do(releaseReq("a", "x", a)))
		w.wantPending(set)
		w.wantHolder("a", "")
		w.wantOK(w.do(releaseReq("b", "x", b)))
		if got := <-set; got.err != nil || len(got.Tokens) != 2 || got.QueueTime < time.Millisecond {
			t.Errorf("got %+v, want two tokens and the queue time", got)
		}
		w.wantHolder("a", "set")
		w.wantPending(later)
	})
}

// A holder of many names dies, and a set waits for each. All their acquires together would be too long for one entry.
func TestAwaitAll_ExpiriesFitIntoAnEntry(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		const held = 64
		var names []string
		for i := range held {
			names = append(names, fmt.Sprint("held", i))
		}
		w.wantOK(w.do(acquireAllReq("x", ttl, names...)))
		var results []<-chan result
		for i, name := range names {
			set := []string{name}
			for len(set) < lease.MaxNames {
				set = append(set, fmt.Sprint(name, "/", len(set)))
			}
			results = append(results, w.start(setReq(fmt.Sprint("w", i), set...)))
		}
		for _, c := range results {
			w.wantOK(<-c)
		}
		for _, a := range w.log.history() {
			if n := len(a.entry.Commands); n > maxEntryCommands {
				t.Fatalf("an entry has %d commands", n)
			}
		}
	})
}
