package granter

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// Rules 4 and 12: after the deadline, the name stays held until the Expire commits. A renewal waits for that outcome,
// and then reports the grant as lost.
func TestGranter_ExpiryInFlightDecidesTheRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		w.endReason = func(token uint64) (lease.Reason, bool) { return lease.ReasonExpired, token == 1 }
		w.elect("n1", 1)
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		w.log.setScript(onFirst(state.KindExpire, entryFaults{blockUntil: gate}))
		time.Sleep(2 * ttl)
		w.wantHolder("a", "x") // rule 12
		renewal := w.start(renewReq("a", "x", token, ttl))
		longer := w.start(renewReq("a", "x", token, 3*ttl))
		other := w.start(acquireReq("a", "y", ttl))
		synctest.Wait()
		checks := len(w.quorum.checkTimes())
		time.Sleep(ttl)
		if n := len(w.quorum.checkTimes()); n != checks {
			t.Errorf("quorum checks while the expiry is in flight: got %d, want none", n-checks)
		}
		w.wantPending(renewal)
		w.wantPending(longer)
		w.wantPending(other)
		close(gate)
		for _, c := range []<-chan result{renewal, longer} {
			if d := wantRefusal[*lease.LostError](w, <-c); d.Reason != (lease.ReasonExpired) && d.Reason != (lease.ReasonTaken) {
				t.Errorf("reason: got %q, want expired or taken", d.Reason)
			}
		}
		w.wantToken(<-other)
	})
}

// Rule 4: a renewal moves the deadline before its quorum check. If the check is slow, even the new deadline may pass,
// and the renewal must then wait for the expiry in flight.
func TestGranter_RenewalWaitsForAnExpiryAfterItsQuorumCheck(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", time.Second)))
		gate := make(chan struct{})
		w.quorum.update(func(q *fakeQuorum) { q.blockUntil = gate })
		w.quorumTimeout = time.Hour
		renewal := w.start(renewReq("a", "x", token, time.Second))
		expiry := make(chan struct{})
		w.log.setScript(onFirst(state.KindExpire, entryFaults{blockUntil: expiry}))
		time.Sleep(2 * time.Second) // the renewed deadline passes during the quorum check
		close(gate)
		time.Sleep(time.Second)
		w.wantPending(renewal)
		close(expiry)
		wantRefusal[*lease.LostError](w, <-renewal)
	})
}

// Rules 9 and 10: an Expire command names a token and a revision, so it has no effect if a Renew command precedes it in
// the log. A renewal that waited for that Expire then succeeds.
func TestGranter_RenewalSucceedsWhenTheExpiryWasVoid(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		l, _ := w.log.machine.Get("a")
		gate := make(chan struct{})
		w.log.setScript(onFirst(state.KindExpire, entryFaults{blockUntil: gate, beforeCommit: func() {
			// Simulate a Renew command that was ahead of the Expire in raft's queue.
			w.injectCommand(state.Command{Kind: state.KindRenew, Name: "a", Owner: "x", Token: token, TTL: ttl})
		}}))
		time.Sleep(lease.Longer(ttl) + time.Second)
		renewal := w.start(renewReq("a", "x", token, ttl))
		w.wantPending(renewal)
		close(gate)
		w.wantOK(<-renewal)
		es, rs := w.log.commands(state.KindExpire)
		want := state.ExpireTarget{Name: "a", Token: token, Revision: l.Revision}
		if len(es) != 1 || len(es[0].ExpireTargets) != 1 || es[0].ExpireTargets[0] != want || len(rs[0].Ended) != 0 {
			t.Errorf("expiries: got %v ending %v, want one of %v ending nothing", es, rs, want)
		}
		time.Sleep(ttl - time.Second)
		w.wantHolder("a", "x")
	})
}

// Case 6: an expiry whose entry failed is proposed again, so no call waits forever.
func TestGranter_FailedExpireIsRetried(t *testing.T) {
	for name, faults := range map[string]entryFaults{
		"queue full":      {refuseWith: errQueueFull},
		"unknown outcome": {failWith: errUnclassified},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
				waiter := w.start(waitReq("a", "y", ttl))
				time.Sleep(ttl)
				w.log.setScript(onFirst(state.KindExpire, faults))
				time.Sleep(20 * time.Millisecond)
				wantRefusal[*lease.LostError](w, w.do(renewReq("a", "x", token, ttl)))
				if r := <-waiter; faults.failWith == nil {
					w.wantToken(r)
				} else {
					w.wantError(r, lease.ErrUnknownOutcome)
				}
			})
		})
	}
}

// If an Expire fails and the holder's acquire then extends the grant, the Expire is not proposed again, and delays no
// renewal.
func TestGranter_FailedExpireIsForgottenAfterARefresh(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.log.setScript(onFirst(state.KindExpire, entryFaults{refuseWith: errQueueFull}))
		time.Sleep(lease.Longer(ttl) + time.Millisecond)
		synctest.Wait()
		// While the expiry is undecided, a non-waiting acquire goes to the log, which never received the Expire.
		if got := w.wantToken(w.do(acquireReq("a", "x", ttl))); got != token {
			t.Fatalf("token: got %d, want %d: it never expired", got, token)
		}
		w.wantOK(w.do(renewReq("a", "x", token, ttl)))
		time.Sleep(ttl - time.Second)
		w.wantOK(w.do(renewReq("a", "x", token, ttl)))
		w.wantHolder("a", "x")
	})
}

func TestGranter_SimultaneousExpiriesShareAnEntry(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		names := []string{"a", "b", "c"}
		for _, n := range names {
			w.wantToken(w.do(acquireReq(n, "x", ttl)))
		}
		w.elect("n2", 2) // the takeover gives every lease the same deadline
		before := w.entryCount()
		time.Sleep(lease.Longer(ttl) + 10*time.Millisecond)
		for _, n := range names {
			w.wantHolder(n, "")
		}
		if got := w.entryCount() - before; got != 1 {
			t.Errorf("entries: got %d, want 1", got)
		}
	})
}

func TestGranter_ManyExpiriesAreSplitAcrossEntries(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		for i := range 3 * maxEndsPerProposal {
			w.injectCommand(state.Command{Kind: state.KindAcquire, Name: string(rune('0' + i)), Owner: "x", TTL: ttl})
		}
		time.Sleep(lease.Longer(ttl) + time.Second)
		if n := w.log.machine.Live(); n != 0 {
			t.Errorf("live: got %d, want 0", n)
		}
		for _, a := range w.log.history() {
			for _, c := range a.entry.Commands {
				if len(c.ExpireTargets) > maxEntryCommands {
					t.Errorf("a command ends %d grants, want at most %d", len(c.ExpireTargets), maxEntryCommands)
				}
			}
		}
		if g := w.leader(); len(g.leaseStates) != 0 || len(g.expiries) != 0 {
			t.Errorf("memory: got %d lease states and %d scheduled expiries, want none", len(g.leaseStates), len(g.expiries))
		}
	})
}

// End wakes a renewal that waits for an expiry.
func TestGranter_EndWakesARenewalThatWaitsForAnExpiry(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		w.log.setScript(onFirst(state.KindExpire, entryFaults{blockUntil: gate}))
		time.Sleep(2 * ttl)
		renewal := w.start(renewReq("a", "x", token, ttl))
		w.wantPending(renewal)
		w.leader().End()
		w.wantError(<-renewal, ErrNotExecuted)
		close(gate)
	})
}

// A renewal that is canceled while it waits for an expiry is not executed.
func TestGranter_RenewalGivesUpWaitingForAnExpiry(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		defer close(gate)
		w.log.setScript(onFirst(state.KindExpire, entryFaults{blockUntil: gate}))
		time.Sleep(2 * ttl)
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		w.wantError(w.doCtx(ctx, renewReq("a", "x", token, ttl)), ErrNotExecuted)
	})
}

// The expiry loop does not wake up at the old deadline of a renewed lease. Otherwise thousands of healthy leases would
// wake the leader every millisecond.
func TestGranter_SleepsThroughDeadlinesThatHaveMoved(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		time.Sleep(ttl / 2)
		w.wantOK(w.do(renewReq("a", "x", token, ttl)))
		if got, _ := w.g.proposeDueExpiries(); got != lease.Longer(ttl)-roundTrip {
			t.Errorf("next wakeup: got %v, want %v", got, lease.Longer(ttl)-roundTrip)
		}
	})
}
