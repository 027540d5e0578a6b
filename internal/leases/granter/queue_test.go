package granter

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

func TestGranter_WaitersAreServedInFIFOOrder(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		order := []string{"w1", "w2", "w3", "w4"}
		waiting := w.queueWaiters("a", order...)
		holder := "x"
		for i, next := range order {
			before := w.entryCount()
			w.wantOK(w.do(releaseReq("a", holder, token)))
			holder, token = next, w.wantToken(<-waiting[next])
			w.wantHolder("a", holder)
			if n := w.entryCount() - before; n != 1 {
				t.Errorf("entries for a release and the next grant: got %d, want 1", n)
			}
			for _, later := range order[i+1:] {
				w.wantPending(waiting[later])
			}
		}
	})
}

// A waiter whose Acquire lost a race in the log is not overtaken by one that arrived meanwhile.
func TestGranter_WaiterThatLostTheRaceKeepsItsPosition(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		gate := make(chan struct{})
		w.log.setScript(onFirst(state.KindAcquire, entryFaults{blockUntil: gate}))
		x := w.start(acquireReq("a", "x", ttl))
		synctest.Wait()
		first := w.start(waitReq("a", "first", ttl)) // its Acquire is in the log behind x's
		synctest.Wait()
		w.log.setScript(onFirst(state.KindAcquire, entryFaults{delay: time.Second}))
		close(gate)
		token := w.wantToken(<-x)
		second := w.start(waitReq("a", "second", ttl))
		time.Sleep(2 * time.Second)
		w.wantPending(first)
		w.wantPending(second)
		w.wantOK(w.do(releaseReq("a", "x", token)))
		w.wantToken(<-first)
		w.wantPending(second)
	})
}

func TestGranter_ExpiryAndNextGrantShareAnEntry(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.wantToken(w.do(acquireReq("b", "x", ttl)))
		w.elect("n2", 2)
		a, b := w.start(waitReq("a", "y", ttl)), w.start(waitReq("b", "z", ttl))
		synctest.Wait()
		before := w.entryCount()
		w.wantToken(<-a)
		w.wantToken(<-b)
		if n := w.entryCount() - before; n != 1 {
			t.Errorf("entries for two expiries and two grants: got %d, want 1", n)
		}
	})
}

// G3: the queue time is reported and does not count against the TTL, which runs from the grant.
func TestGranter_QueueTimeDoesNotCountAgainstTTL(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.wantToken(w.do(acquireReq("a", "x", ttl)))
		sent := time.Now()
		r := <-w.start(waitReq("a", "y", ttl))
		w.wantToken(r)
		queueTime := r.QueueTime
		if queueTime < ttl-time.Second || queueTime > time.Since(sent) {
			t.Errorf("queue time: got %v, want %v at most and about %v", queueTime, time.Since(sent), ttl)
		}
		if got := r.TTL; got != ttl {
			t.Errorf("ttl: got %v, want %v", got, ttl)
		}
		w.wantToken(w.do(waitReq("a", "z", ttl)))
		if until := lease.Shorter(queueTime) + lease.Shorter(ttl); time.Since(sent) < until {
			t.Errorf("granted again %v after y sent, but y holds it for %v", time.Since(sent), until)
		}
	})
}

// An immediate grant has no queue time.
func TestGranter_NoQueueTimeForAFreeName(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.log.latency = time.Second
		r := w.do(waitReq("a", "x", ttl))
		w.wantToken(r)
		if p := r.QueueTime; p != 0 {
			t.Errorf("queue time: got %v, want 0: the commit counts against the TTL", p)
		}
	})
}

// Case 19: a waiter whose ctx ended is never granted.
func TestGranter_WaiterThatLeftIsNotGranted(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		ctx, cancel := context.WithCancel(w.Context())
		gone := w.startCtx(ctx, waitReq("a", "gone", ttl))
		synctest.Wait()
		next := w.start(waitReq("a", "next", ttl))
		synctest.Wait()
		cancel()
		w.wantError(<-gone, ErrNotExecuted)
		w.wantOK(w.do(releaseReq("a", "x", token)))
		w.wantToken(<-next)
		acquires, _ := w.log.commands(state.KindAcquire)
		for _, c := range acquires {
			if c.Owner == "gone" {
				t.Errorf("acquires: got one for the owner that left, want none")
			}
		}
	})
}

// By the time a waiter's Acquire is reported as refused, the name may be free again, or held by the waiter's own
// owner.
func TestGranter_WaiterIsServedAfterAStaleRefusal(t *testing.T) {
	for _, own := range []bool{false, true} {
		t.Run(fmt.Sprint("own ", own), func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				w.log.latency = time.Second
				x := w.start(acquireReq("a", "x", ttl))
				synctest.Wait()
				w.log.setScript(onFirst(state.KindAcquire, entryFaults{afterApply: func() {
					w.injectCommand(state.Command{Kind: state.KindBreak, Name: "a"})
					if own {
						w.injectCommand(state.Command{Kind: state.KindAcquire, Name: "a", Owner: "y", TTL: ttl})
					}
				}}))
				y := w.start(waitReq("a", "y", ttl)) // this Acquire follows the Acquire of x in the log
				first := w.wantToken(<-x)
				begin := time.Now()
				if token := w.wantToken(<-y); token != first+1 {
					t.Errorf("token: got %d, want %d", token, first+1)
				}
				if d := time.Since(begin); d > 3*time.Second {
					t.Errorf("granted after %v, want about 2s", d)
				}
			})
		})
	}
}

// A waiter keeps its position while the log refuses its acquire. After an unknown outcome, the next waiter is served.
func TestGranter_WaiterKeepsItsPositionWhenTheLogRefuses(t *testing.T) {
	for _, c := range []struct {
		name        string
		faults      entryFaults
		err         error
		first, then string
	}{
		{"queue full", entryFaults{refuseWith: errQueueFull}, nil, "y", "z"},
		{"unknown", entryFaults{refuseWith: errUnclassified}, lease.ErrUnknownOutcome, "z", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				w.wantToken(w.do(acquireReq("a", "x", ttl)))
				waiting := w.queueWaiters("a", "y", "z")
				refused := 0
				w.log.setScript(func(e state.Entry) entryFaults {
					refused++
					if (refused > 1 && c.err != nil) || refused > 20 {
						return entryFaults{}
					}
					return c.faults
				})
				w.injectCommand(state.Command{Kind: state.KindBreak, Name: "a"})
				if c.err != nil {
					w.wantError(<-waiting["y"], c.err)
				}
				token := w.wantToken(<-waiting[c.first])
				if c.then != "" {
					w.wantPending(waiting[c.then])
					w.wantOK(w.do(releaseReq("a", c.first, token)))
					w.wantToken(<-waiting[c.then])
				}
			})
		})
	}
}

// A command that is canceled before it is appended is not executed.
func TestGranter_WithdrawnProposalNeverEntersTheLog(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		held := w.wantToken(w.do(acquireReq("held", "x", ttl)))
		waiter := w.start(waitReq("held", "y", ttl))
		gate := make(chan struct{})
		w.log.setScript(func(state.Entry) entryFaults { return entryFaults{blockUntil: gate} })
		w.start(acquireReq("b", "x", ttl))
		synctest.Wait()
		ctx, cancel := context.WithCancel(w.Context())
		results := []<-chan result{
			w.startCtx(ctx, acquireReq("a", "x", ttl)), w.startCtx(ctx, renewReq("held", "x", held, 2*ttl)),
			w.startCtx(ctx, releaseReq("held", "x", held)),
		}
		synctest.Wait()
		cancel()
		for _, c := range results {
			w.wantError(<-c, ErrNotExecuted)
		}
		w.log.setScript(nil)
		close(gate)
		time.Sleep(time.Second)
		w.wantHolder("a", "")
		w.wantHolder("held", "x")
		w.wantPending(waiter)
		w.wantOK(w.do(releaseReq("held", "x", held)))
		w.wantToken(<-waiter)
	})
}

func TestGranter_WaitersOfTheSameOwnerGetTheSameGrant(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		first, second := w.start(waitReq("a", "y", ttl)), w.start(waitReq("a", "y", ttl))
		synctest.Wait()
		w.wantOK(w.do(releaseReq("a", "x", token)))
		if a, b := w.wantToken(<-first), w.wantToken(<-second); a != b || a == token {
			t.Errorf("tokens: got %d and %d, want the same new one", a, b)
		}
	})
}

// A waiter is also served when its owner gets the name through another call.
func TestGranter_WaiterIsServedWhenItsOwnerHasTheName(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.wantToken(w.do(acquireReq("a", "x", ttl)))
		y := w.start(waitReq("a", "y", ttl))
		z := w.start(waitReq("a", "z", ttl))
		synctest.Wait()
		w.injectCommand(state.Command{Kind: state.KindBreak, Name: "a"}) // y's Acquire is proposed, but commits after z's
		w.injectCommand(state.Command{Kind: state.KindAcquire, Name: "a", Owner: "z", TTL: ttl})
		token := w.wantToken(<-z)
		w.wantPending(y)
		w.wantOK(w.do(releaseReq("a", "z", token)))
		w.wantToken(<-y)
	})
}

// An owner queues for its own lease while an Expire of its grant is in flight, and that Expire turns out to have no
// effect. The owner keeps its grant, and each of its calls gets one response.
func TestGranter_WaiterBehindAVoidExpiryOfItsOwnGrant(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		w.log.setScript(onFirst(state.KindExpire, entryFaults{blockUntil: gate, beforeCommit: func() {
			w.injectCommand(state.Command{Kind: state.KindRenew, Name: "a", Owner: "x", Token: token, TTL: ttl})
		}}))
		y := w.start(waitReq("a", "y", ttl))
		time.Sleep(lease.Longer(ttl) + time.Second)
		x := w.start(waitReq("a", "x", ttl)) // waits for the outcome
		x2 := w.start(waitReq("a", "x", ttl))
		w.wantPending(x)
		close(gate)
		if a, b := w.wantToken(<-x), w.wantToken(<-x2); a != token || b != token {
			t.Errorf("tokens: got %d and %d, want %d: it never expired", a, b, token)
		}
		w.wantPending(y)
	})
}
