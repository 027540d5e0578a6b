package granter

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// Case 1, G3: a leader that was deposed while its log hung expires no grant and serves no request when it resumes.
func TestGranter_DeposedLeaderExpiresNothing(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		old := w.leader()
		time.Sleep(ttl - time.Second)
		w.elect("n2", 2)
		for range 5 { // past the deadline that the old leader knows
			time.Sleep(time.Second)
			w.wantOK(w.do(renewReq("a", "x", token, ttl)))
		}
		w.wantHolder("a", "x")
		w.wantError(execute(w.Context(), old, renewReq("a", "x", token, ttl)), ErrNotExecuted)
		if !old.TermOver() {
			t.Error("the old granter's term: got not over, want over after raft refused its entry")
		}
	})
}

// Rule 13, case 27: a node is deposed and elected again while an entry of its first term is stuck. The entry is void,
// and its caller learns that the request was not executed.
func TestGranter_EntryOfAnEarlierTermIsVoid(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		w.log.setScript(onFirst(state.KindAcquire, entryFaults{blockUntil: gate}))
		late := w.start(acquireReq("b", "x", ttl))
		put := w.start(Request{Verb: Put, Name: "a", Owner: "x", Token: token, Data: []byte("late")})
		w.wantPending(late)
		old := w.leader()
		w.elect("n2", 2)
		w.elect("n1", 3)
		close(gate)
		w.wantError(<-late, ErrNotExecuted)
		w.wantError(<-put, ErrNotExecuted)
		w.wantHolder("b", "")
		if !old.TermOver() {
			t.Error("old granter: got not over, want over")
		}
		w.wantToken(w.do(acquireReq("b", "x", ttl)))
	})
}

// Rules 4 and 13: the granter does not mistake a void Expire of an earlier term for the outcome of its own Expire.
func TestGranter_VoidExpireOfAnEarlierTermSettlesNothing(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.elect("n1", 3)
		gate := make(chan struct{})
		w.log.setScript(onFirst(state.KindExpire, entryFaults{blockUntil: gate}))
		time.Sleep(lease.Longer(ttl) + time.Millisecond)
		renewal := w.start(renewReq("a", "x", token, ttl))
		w.wantPending(renewal)
		l, _ := w.log.machine.Get("a")
		w.log.mu.Lock()
		w.log.append(state.Entry{Term: 1, Commands: []state.Command{
			{Kind: state.KindExpire, ExpireTargets: []state.ExpireTarget{{Name: "a", Token: token, Revision: l.Revision}}}}})
		w.log.mu.Unlock()
		time.Sleep(time.Second)
		w.wantPending(renewal)
		close(gate)
		wantRefusal[*lease.LostError](w, <-renewal)
	})
}

// An entry of a later term ends the granter, and later calls are not executed.
func TestGranter_LaterTermInTheLogEndsIt(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		g := w.leader()
		begin := time.Now()
		w.log.mu.Lock()
		w.log.term = 2
		w.log.append(state.Entry{Term: 2, Commands: []state.Command{{Kind: state.KindEpoch}}})
		w.log.mu.Unlock()
		<-g.Done()
		if !g.TermOver() || g.Term() != 1 {
			t.Errorf("over: got %v in term %d, want true in 1", g.TermOver(), g.Term())
		}
		if d := time.Since(begin); d != 0 {
			t.Errorf("over after %v, want at once", d)
		}
		for _, op := range []Request{acquireReq("a", "x", ttl), renewReq("a", "x", token, ttl), releaseReq("a", "x", token)} {
			w.wantError(w.do(op), ErrNotExecuted)
		}
	})
}

// End fails all calls at once. Calls whose commands have reached the log have an unknown outcome, and all other calls
// were not executed (G6).
func TestGranter_EndFailsAllCalls(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		held := w.wantToken(w.do(acquireReq("held", "x", ttl)))
		mine := w.wantToken(w.do(acquireReq("mine", "x", ttl)))
		free := w.wantToken(w.do(acquireReq("free", "x", ttl)))
		first, gate := make(chan struct{}), make(chan struct{})
		w.log.setScript(func(state.Entry) entryFaults { return entryFaults{blockUntil: first} })
		w.start(acquireReq("first", "x", ttl)) // while this entry is in flight, the next commands accumulate into one entry
		synctest.Wait()
		w.log.setScript(func(state.Entry) entryFaults { return entryFaults{blockUntil: gate} })
		w.quorum.update(func(q *fakeQuorum) { q.blockUntil, q.ignoreCancel = gate, true })
		unknown := []<-chan result{}
		for _, op := range []Request{
			acquireReq("new", "x", ttl), renewReq("mine", "x", mine, 2*ttl), releaseReq("free", "x", free),
			{Verb: Put, Name: "mine", Owner: "x", Token: mine}, {Verb: Break, Name: "held"},
		} {
			unknown = append(unknown, w.start(op))
			synctest.Wait()
		}
		close(first)
		time.Sleep(w.log.latency)
		synctest.Wait()
		notExecuted := []<-chan result{
			w.start(waitReq("held", "y", ttl)), w.start(acquireReq("held", "y", ttl)), w.start(renewReq("held", "x", held, ttl)),
			w.start(renewReq("held", "y", 99, ttl)), w.start(releaseReq("held", "y", 99)), w.start(Request{Verb: Get, Name: "a"}), w.start(Request{Verb: List}),
			w.start(Request{Verb: Put, Name: "mine", Owner: "x", Token: mine}), // still queued, because an entry is in flight
		}
		synctest.Wait()
		begin := time.Now()
		w.leader().End()
		for _, c := range notExecuted {
			w.wantError(<-c, ErrNotExecuted)
		}
		for _, c := range unknown {
			w.wantError(<-c, lease.ErrUnknownOutcome)
		}
		if d := time.Since(begin); d != 0 {
			t.Errorf("woken after %v, want at once", d)
		}
		close(gate)
	})
}

// Close returns, regardless of which error the log reports for the entries in flight. It leaks no goroutine, which
// synctest would detect, and the granter starts no work afterwards.
func TestGranter_CloseWaitsForWhatItStarted(t *testing.T) {
	for _, answer := range []error{nil, errNotLeading, errQueueFull, errDeposed, errUnclassified} {
		t.Run(fmt.Sprint("the log returns ", answer), func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
				w.log.setScript(func(state.Entry) entryFaults { return entryFaults{delay: 100 * time.Millisecond, failWith: answer} })
				var wg sync.WaitGroup
				for _, op := range []Request{
					acquireReq("b", "x", ttl), waitReq("a", "y", ttl), acquireReq("a", "y", ttl), renewReq("a", "x", token, ttl),
					renewReq("a", "x", token, 2*ttl), releaseReq("a", "x", token), {Verb: List}, handoverReq("a", "y"),
				} {
					wg.Go(func() { w.do(op) })
				}
				time.Sleep(time.Millisecond)
				g := w.leader()
				wg.Go(g.Close) // concurrent calls are allowed
				g.Close()
				wg.Wait()
				g.TakeOver(w.log.machine)
				w.wantError(w.do(renewReq("a", "x", token, ttl)), ErrNotExecuted)
				before := len(w.quorum.checkTimes())
				err := w.do(Request{Verb: List}).err
				synctest.Wait()
				if n := len(w.quorum.checkTimes()); err == nil || n != before {
					t.Errorf("after Close: got %v and %d quorum checks, want an error and none", err, n-before)
				}
			})
		})
	}
}

// G6: raft's error for an entry decides between "not executed" and "outcome unknown".
func TestGranter_LogErrorDeterminesOutcome(t *testing.T) {
	for _, c := range []struct {
		name   string
		faults entryFaults
		want   error
		over   bool
	}{
		{"not the leader", entryFaults{refuseWith: errNotLeading}, ErrNotExecuted, true},
		{"queue full", entryFaults{refuseWith: errQueueFull}, ErrNotExecuted, false},
		{"leadership lost after commit", entryFaults{failWith: errDeposed}, lease.ErrUnknownOutcome, true},
		{"aborted by a restore", entryFaults{failWith: errUnclassified}, lease.ErrUnknownOutcome, false},
	} {
		for kind, op := range map[string]Request{
			"acquire": acquireReq("new", "x", ttl), "wait": waitReq("new", "x", ttl), "renew": renewReq("a", "x", 1, 2*ttl),
			"release": releaseReq("a", "x", 1), "put": {Verb: Put, Name: "a", Owner: "x", Token: 1}, "break": {Verb: Break, Name: "a"},
		} {
			if kind == "wait" && c.want == ErrNotExecuted && !c.over {
				continue // the waiter stays in the queue
			}
			t.Run(c.name+"/"+kind, func(t *testing.T) {
				withLeader(t, func(w *testCluster) {
					w.wantToken(w.do(acquireReq("a", "x", ttl)))
					w.log.setScript(func(state.Entry) entryFaults { return c.faults })
					w.wantError(w.do(op), c.want)
					synctest.Wait()
					if got := w.leader().TermOver(); got != c.over {
						t.Errorf("term over: got %v, want %v", got, c.over)
					}
				})
			})
		}
	}
}

// Case 12: a command whose response was lost after the commit is retried at the next leader, with the same effect as
// if it had been executed once.
func TestGranter_RetryAtTheNextLeaderIsIdempotent(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		repeat := func(op Request) result {
			w.log.setScript(func(state.Entry) entryFaults { return entryFaults{failWith: errDeposed} })
			w.wantError(w.do(op), lease.ErrUnknownOutcome)
			w.log.setScript(nil)
			w.elect("n1", w.leader().Term()+1)
			return w.do(op)
		}
		token := w.wantToken(repeat(acquireReq("a", "x", ttl)))
		if token != 1 {
			t.Errorf("token: got %d, want 1: the grant whose response was lost", token)
		}
		w.wantOK(repeat(renewReq("a", "x", token, 2*ttl)))
		w.wantOK(repeat(Request{Verb: Put, Name: "a", Owner: "x", Token: token, Data: []byte("d")}))
		w.wantOK(repeat(releaseReq("a", "x", token)))
		w.wantHolder("a", "")
		if got := w.wantToken(w.do(acquireReq("a", "y", ttl))); got != 2 {
			t.Errorf("token of the next grant: got %d, want 2", got)
		}
	})
}
