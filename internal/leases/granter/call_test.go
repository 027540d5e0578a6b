package granter

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// The granter must free the memory of canceled calls even while the voters or the disk are slow. A canceled call no
// longer counts toward the member's concurrency limit, so nothing else would bound that memory.
func TestGranter_ForgetsCanceledCalls(t *testing.T) {
	for name, c := range map[string]struct {
		verb  Verb
		after time.Duration
	}{
		"behind a quorum check": {Renew, 0},
		"behind an expiry":      {Renew, 2 * ttl},
		"behind the log":        {Release, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
				slow := make(chan struct{})
				defer close(slow)
				w.quorum.update(func(q *fakeQuorum) { q.blockUntil = slow })
				w.log.setScript(func(state.Entry) entryFaults { return entryFaults{blockUntil: slow} })
				time.Sleep(c.after)
				var tasks []weak.Pointer[async.Task]
				for range 1000 {
					task := async.New(w.Context())
					w.leader().Start(task, Request{Verb: c.verb, Name: "a", Owner: "x", Token: token, TTL: ttl}, func(Response, error) {})
					synctest.Wait()
					task.Cancel(context.Canceled)
					tasks = append(tasks, weak.Make(task))
				}
				runtime.GC()
				kept := 0
				for _, task := range tasks {
					if task.Value() != nil {
						kept++
					}
				}
				if backlog := w.leader().Usage().Backlog; kept > 50 || backlog != 0 {
					w.Errorf("%d of %d canceled calls are kept, and %d bytes wait for the log", kept, len(tasks), backlog)
				}
			})
		})
	}
}

// A read counts toward the member's concurrency limit until its page is built. Otherwise a caller that cancels
// could have any number of pages built at once.
func TestGranter_ACanceledReadCountsUntilItEnds(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		g, answer := w.leader(), make(chan result, 2)
		c := &call{g: g, done: func(a Response, err error) { answer <- result{a, err} }}
		g.mu.Lock()
		c.callsElement = g.calls.PushBack(c)
		g.read(c, func(Request) (Response, error) {
			time.Sleep(time.Second)
			return Response{}, nil
		})
		g.mu.Unlock()
		time.Sleep(2 * roundTrip)
		c.Cancel(context.Canceled)
		w.wantPending(answer)
		w.wantOK(<-answer)
		w.wantPending(answer)
	})
}

// Close waits for the goroutine that delivers the responses that result from an applied entry.
func TestGranter_CloseWaitsForDeliveries(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.wantPending(w.start(waitReq("a", "y", ttl)))
		delivered := make(chan time.Time, 1)
		w.leader().Start(async.New(w.Context()), Request{Verb: Handover, Name: "a", Owner: "y"}, func(Response, error) {
			time.Sleep(time.Second) // simulates thousands of other responses
			delivered <- time.Now()
		})
		w.wantOK(w.do(releaseReq("a", "x", token)))
		w.leader().Close()
		if closed := time.Now(); closed.Before(<-delivered) {
			w.Error("Close returned before the response was delivered")
		}
	})
}

// G6: at the end of a term, the proposer fails its queued proposals while the granter cancels all calls.
// Whichever is first, a command that never reached the log is reported as not executed.
func TestGranter_RefusedProposalIsNotAnUnknownOutcome(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		gate := make(chan struct{})
		defer close(gate)
		w.log.setScript(func(state.Entry) entryFaults { return entryFaults{blockUntil: gate} })
		w.wantPending(w.start(acquireReq("in flight", "x", ttl)))
		queued := w.start(acquireReq("queued", "x", ttl))
		w.wantPending(queued)

		// Act as appendEntries, and stop between taking the proposal and failing it.
		g := w.leader()
		g.proposer.mu.Lock()
		g.proposer.termOver = true
		g.proposer.mu.Unlock()
		batch, refuse := g.proposer.takeBatch()
		if len(batch) != 1 || !refuse {
			w.Fatalf("got %d proposals and refuse %v, want one to refuse", len(batch), refuse)
		}
		g.End()
		w.wantError(<-queued, ErrNotExecuted)
		completeBatch(batch, nil, errNotLeading)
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
			w.wantError(w.doCtx(ctx, op), ErrNotExecuted)
		}
		synctest.Wait()
		if w.entryCount() != before || len(w.quorum.checkTimes()) != checks {
			t.Errorf("got %d entries and %d quorum checks, want none", w.entryCount()-before, len(w.quorum.checkTimes())-checks)
		}
	})
}
