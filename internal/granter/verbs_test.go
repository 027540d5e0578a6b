package granter

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

func TestGranter_AcquireOfAFreeNameTakesALargerToken(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		last := uint64(0)
		for i := range 5 {
			owner := fmt.Sprint("x", i)
			token := w.wantToken(w.do(acquireReq("a", owner, ttl)))
			if token <= last {
				t.Errorf("token: got %d after %d, want a larger one (G2)", token, last)
			}
			last = token
			w.wantOK(w.do(releaseReq("a", owner, token)))
		}
	})
}

// The refusal names the holder, and needs a quorum check (section 6, rule 4).
func TestGranter_RefusalNeedsAQuorumCheck(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		time.Sleep(time.Second)
		before, entries := len(w.quorum.checkTimes()), w.entryCount()
		d := wantRefusal[*lease.HeldError](w, w.do(acquireReq("a", "y", ttl)))
		if d.Owner != "x" || d.Token != token || d.Remaining > lease.Longer(ttl)-time.Second || d.Remaining < ttl-2*time.Second {
			t.Errorf("held: got %v, want owner x with token %d for another 9s", d, token)
		}
		if len(w.quorum.checkTimes()) != before+1 || w.entryCount() != entries {
			t.Errorf("got %d quorum checks and %d entries, want one check and no entry", len(w.quorum.checkTimes())-before, w.entryCount()-entries)
		}
		w.quorum.set(func(q *fakeQuorum) { q.fail = errors.New("cut off") })
		w.wantError(w.do(acquireReq("a", "y", ttl)), ErrNotLeader)
	})
}

// An acquire is not refused if the name became free during its quorum check.
func TestGranter_AcquireRechecksAfterQuorumCheck(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		w.quorum.set(func(q *fakeQuorum) { q.hold = gate })
		y := w.start(acquireReq("a", "y", ttl))
		w.wantPending(y)
		w.wantOK(w.do(releaseReq("a", "x", token)))
		close(gate)
		w.wantToken(<-y)
	})
}

// When two acquires race for a free name, the log decides, and its refusal needs no quorum check.
func TestGranter_RaceForAFreeName(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		checks := len(w.quorum.checkTimes())
		x, y := w.start(acquireReq("a", "x", ttl)), w.start(acquireReq("a", "y", ttl))
		won, lost := <-x, <-y
		if won.err != nil {
			won, lost = lost, won
		}
		token := w.wantToken(won)
		if d := wantRefusal[*lease.HeldError](w, lost); d.Token != token || d.Owner != w.owner("a") || d.Remaining <= 0 {
			t.Errorf("held: got %v, want the holder %q with token %d", d, w.owner("a"), token)
		}
		if n := len(w.quorum.checkTimes()) - checks; n != 0 {
			t.Errorf("quorum checks: got %d, want none", n)
		}
	})
}

func TestGranter_AcquireByTheHolderKeepsTheToken(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		time.Sleep(ttl - time.Second)
		before := w.entryCount()
		if again := w.wantToken(w.do(acquireReq("a", "x", ttl))); again != token {
			t.Errorf("token: got %d, want %d", again, token)
		}
		if w.entryCount() != before {
			t.Errorf("entries: got %d, want none: it is like a renewal", w.entryCount()-before)
		}
		time.Sleep(ttl - time.Second)
		w.wantHolder("a", "x")
		time.Sleep(2 * time.Second)
		if next := w.wantToken(w.do(acquireReq("a", "x", ttl))); next <= token {
			t.Errorf("token after expiry: got %d, want one above %d", next, token)
		}
	})
}

// If the grant is broken just before the holder's longer acquire commits, that acquire gets a new grant.
func TestGranter_AcquireByTheHolderAfterABreakInTheLog(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.log.setScript(onFirst(state.KindAcquire, entryFate{before: func() { w.injectCommand(state.Command{Kind: state.KindBreak, Name: "a"}) }}))
		if got := w.wantToken(w.do(acquireReq("a", "x", 2*ttl))); got != token+1 {
			t.Errorf("token: got %d, want %d: the first was broken", got, token+1)
		}
	})
}

func TestGranter_ReleaseFreesExactlyThatGrant(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		before := len(w.quorum.checkTimes())
		for _, op := range []Request{releaseReq("a", "x", token+1), releaseReq("a", "y", token), releaseReq("b", "x", token)} {
			w.wantOK(w.do(op))
		}
		w.wantHolder("a", "x")
		if n := len(w.quorum.checkTimes()) - before; n != 3 {
			t.Errorf("quorum checks: got %d, want 3: a release without effect needs one too", n)
		}
		w.wantOK(w.do(releaseReq("a", "x", token)))
		w.wantHolder("a", "")
		w.quorum.set(func(q *fakeQuorum) { q.fail = errors.New("cut off") })
		w.wantError(w.do(releaseReq("a", "x", token)), ErrNotLeader)
	})
}

// G7: data is written by the live token only.
func TestGranter_PutIsForTheLiveGrant(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.wantOK(w.do(Request{Verb: Put, Name: "a", Owner: "x", Token: token, Data: []byte("one")}))
		other := wantRefusal[*lease.LostError](w, w.do(Request{Verb: Put, Name: "a", Owner: "y", Token: token, Data: []byte("of y")}))
		if other.Reason != (lease.ReasonTaken) || other.NewOwner != "x" {
			t.Errorf("put by another owner: got %v, want taken by x", other)
		}
		w.wantOK(w.do(releaseReq("a", "x", token)))
		d := wantRefusal[*lease.LostError](w, w.do(Request{Verb: Put, Name: "a", Owner: "x", Token: token, Data: []byte("two")}))
		if d.Reason != (lease.ReasonGone) {
			t.Errorf("reason: got %q, want gone", d.Reason)
		}
		if l := w.wantRecords(w.do(Request{Verb: Get, Name: "a"}), 1)[0]; string(l.Data) != "one" || l.DataToken != token || l.Held() || l.Remaining != 0 {
			t.Errorf("record: got %v, want the data of token %d and no owner", l, token)
		}
		big := Request{Verb: Put, Name: "a", Owner: "x", Token: token, Data: make([]byte, lease.MaxDataLen+1)}
		wantRefusal[*lease.InvalidError](w, w.do(big))
	})
}

func TestGranter_BreakReturnsTheEndedGrant(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		next := w.start(waitReq("a", "y", ttl))
		synctest.Wait()
		if b := w.wantRecords(w.do(Request{Verb: Break, Name: "a"}), 1)[0]; b.Owner != "x" || b.Token != token {
			t.Errorf("broken: got %v, want x with token %d", b, token)
		}
		w.wantToken(<-next)
		w.wantError(w.do(Request{Verb: Break, Name: "b"}), lease.ErrNotFound)
	})
}

// A quorum check has a time limit.
func TestGranter_QuorumCheckTimesOut(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		defer close(gate)
		w.quorum.set(func(q *fakeQuorum) { q.hold = gate })
		begin := time.Now()
		w.wantError(w.do(renewReq("a", "x", token, ttl)), ErrNotLeader)
		if d := time.Since(begin); d != quorumTimeout {
			t.Errorf("failed after %v, want %v", d, quorumTimeout)
		}
	})
}

func TestGranter_EntriesArePacked(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.log.latency = 5 * time.Millisecond
		before := w.entryCount()
		var wg sync.WaitGroup
		for i := range 1000 {
			wg.Go(func() { w.wantToken(w.do(acquireReq(fmt.Sprint("a", i), "x", ttl))) })
		}
		wg.Wait()
		if n := w.entryCount() - before; n > 20 {
			t.Errorf("entries for 1000 acquires at once: got %d, want 20 at most", n)
		}
		w.log.mu.Lock()
		defer w.log.mu.Unlock()
		if w.log.peakInFlight > maxInFlight {
			t.Errorf("in flight: got %d, want %d at most", w.log.peakInFlight, maxInFlight)
		}
		for _, a := range w.log.entries {
			if len(a.entry.Commands) > maxEntryCommands {
				t.Errorf("an entry has %d commands, want %d at most", len(a.entry.Commands), maxEntryCommands)
			}
		}
	})
}

func TestGranter_EntriesAreBoundedInBytes(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		var wg sync.WaitGroup
		for range 64 {
			wg.Go(func() {
				w.wantOK(w.do(Request{Verb: Put, Name: "a", Owner: "x", Token: token, Data: make([]byte, 30<<10)}))
			})
		}
		wg.Wait()
		for _, a := range w.log.history() {
			if n := len(state.EncodeEntry(a.entry)); n > maxEntryBytes+64 {
				t.Errorf("an entry has %d bytes, want about %d at most", n, maxEntryBytes)
			}
		}
	})
}

// A command that the state machine rejects does no harm, and its error names the field (G8).
func TestGranter_RejectedCommandsNameTheField(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		for name, op := range map[string]Request{
			"no name": acquireReq("", "x", ttl), "no ttl": acquireReq("b", "x", 0),
			"long ttl": renewReq("a", "x", token, 11*365*24*time.Hour), "no name to break": {Verb: Break},
			"nothing": {},
		} {
			if d := wantRefusal[*lease.InvalidError](w, w.do(op)); len(d.Faults) == 0 || d.Faults[0].Allowed == "" {
				t.Errorf("%s: got %v, want what is allowed", name, d)
			}
		}
		time.Sleep(lease.Longer(ttl) + time.Second)
		w.wantHolder("a", "")
	})
}

func TestGranter_CallWhoseContextHasEndedDoesNothing(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		ctx, cancel := context.WithCancel(w.Context())
		cancel()
		before, checks := w.entryCount(), len(w.quorum.checkTimes())
		for _, op := range []Request{acquireReq("b", "x", ttl), renewReq("a", "x", token, ttl), releaseReq("a", "x", token), waitReq("a", "y", ttl)} {
			w.wantError(w.doCtx(ctx, op), ErrNotLeader)
		}
		synctest.Wait()
		if w.entryCount() != before || len(w.quorum.checkTimes()) != checks {
			t.Errorf("got %d entries and %d quorum checks, want none", w.entryCount()-before, len(w.quorum.checkTimes())-checks)
		}
	})
}
