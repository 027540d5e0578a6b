package granter

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// Rules 5 and 7, G3: the deadline counts from the renewal, includes the drift, and moves before anything is sent.
func TestGranter_RenewedGrantLastsItsTTLFromTheRenewal(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		time.Sleep(ttl - time.Millisecond) // the old deadline passes during the quorum check
		sent := time.Now()
		w.wantOK(w.do(renewReq("a", "x", token, ttl)))
		next := w.wantToken(w.do(waitReq("a", "y", ttl)))
		if gone := time.Since(sent); gone < lease.Longer(ttl) || gone > lease.Longer(ttl)+100*time.Millisecond {
			t.Errorf("the name was granted again %v after the renewal, want %v at least", gone, lease.Longer(ttl))
		}
		if next <= token {
			t.Errorf("token: got %d after %d, want a larger one (G2)", next, token)
		}
	})
}

// Rule 7: the granter counts the drift.
func TestGranter_DeadlineAllowsForDrift(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.wantToken(w.do(acquireReq("a", "x", time.Hour)))
		granted := w.log.history()[w.entryCount()-1].appliedAt
		time.Sleep(time.Hour + time.Hour/1000 - time.Millisecond)
		w.wantHolder("a", "x")
		time.Sleep(50 * time.Millisecond)
		w.wantHolder("a", "")
		if es, _ := w.log.commands(state.KindExpire); len(es) != 1 {
			t.Errorf("expiries %v after %v, want one", es, time.Since(granted))
		}
	})
}

// G3: a granter whose clock runs slow only makes grants longer.
func TestGranter_SlowClockMakesGrantsLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		w.clock = scaledClock(clock.Monotonic(), 0.5)
		w.elect("n1", 1)
		w.wantToken(w.do(acquireReq("a", "x", ttl)))
		time.Sleep(2*ttl - time.Millisecond)
		w.wantHolder("a", "x")
		time.Sleep(ttl / 10)
		w.wantHolder("a", "")
	})
}

func scaledClock(c clock.Granter, rate float64) clock.Granter {
	return func() time.Duration { return time.Duration(float64(c()) * rate) }
}

func TestGranter_RenewalsWriteNothingToTheLog(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		before := w.entryCount()
		for range 10_000 {
			w.wantOK(w.do(renewReq("a", "x", token, ttl)))
		}
		if got := w.entryCount(); got != before {
			t.Errorf("entries: got %d after 10000 renewals, want %d as before", got, before)
		}
		w.wantHolder("a", "x")
	})
}

func TestGranter_LongerRenewalIsRecordedFirst(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		checks := len(w.quorum.checkTimes())
		w.wantOK(w.do(renewReq("a", "x", token, 6*ttl)))
		if l, _ := w.log.machine.Get("a"); l.TTL != 6*ttl {
			t.Errorf("recorded ttl: got %v, want %v", l.TTL, 6*ttl)
		}
		if n := len(w.quorum.checkTimes()); n != checks {
			t.Errorf("quorum checks: got %d, want %d: the commit is the proof", n, checks)
		}
		time.Sleep(6 * ttl)
		w.wantHolder("a", "x")
	})
}

// G3: a renewal with a shorter TTL does not shorten the grant, at this leader or the next.
func TestGranter_ShorterRenewalKeepsTheLongerPromise(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", time.Minute)))
		w.wantOK(w.do(renewReq("a", "x", token, time.Second)))
		time.Sleep(time.Minute - 10*time.Millisecond)
		w.wantHolder("a", "x")
		w.elect("n2", 2)
		time.Sleep(time.Minute - 10*time.Millisecond)
		w.wantHolder("a", "x")
	})
}

// Rule 17, G3: two acquires of one owner and a short renewal are in flight at once. The next leader restarts the
// grant with the longest of the three TTLs.
func TestGranter_TakeOverCoversThePromiseThatWasInFlight(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		first := w.start(acquireReq("a", "x", 5*time.Second))
		synctest.Wait()
		w.log.setScript(func(state.Entry) entryFaults { return entryFaults{delay: time.Second} })
		longest := w.start(acquireReq("a", "x", time.Minute))
		token := w.wantToken(<-first)
		time.Sleep(600 * time.Millisecond) // so that a renewal for 4.5 s moves the deadline of the first acquire
		w.wantOK(w.do(renewReq("a", "x", token, 4500*time.Millisecond)))
		w.wantToken(<-longest)
		time.Sleep(2 * time.Second)
		w.elect("n2", 2)
		time.Sleep(time.Minute - 10*time.Millisecond)
		w.wantHolder("a", "x")
	})
}

// Rule 10: a renewal or acquire that raises the TTL moves the deadline as soon as its command is proposed. Otherwise
// the grant could become due meanwhile, and an Expire would follow that command in the log.
func TestGranter_RefreshExtendsWhenItIsProposed(t *testing.T) {
	for name, op := range map[string]func(token uint64) Request{
		"longer renewal":           func(token uint64) Request { return renewReq("a", "x", token, 2*ttl) },
		"acquire by its own owner": func(uint64) Request { return acquireReq("a", "x", 2*ttl) },
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
				gate := make(chan struct{})
				w.log.setScript(func(state.Entry) entryFaults { return entryFaults{blockUntil: gate} })
				answer := w.start(op(token))
				time.Sleep(2*ttl - time.Second) // its old deadline is over
				w.wantPending(answer)
				close(gate)
				r := <-answer
				w.wantOK(r)
				time.Sleep(time.Second)
				w.wantHolder("a", "x")
				if es, _ := w.log.commands(state.KindExpire); len(es) != 0 {
					t.Errorf("expiries %v, want none", es)
				}
			})
		})
	}
}

// Rule 5: a renewal takes into account the entries that were applied during its quorum check.
func TestGranter_RenewalRechecksAfterQuorumCheck(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		w.quorum.update(func(q *fakeQuorum) { q.blockUntil = gate })
		renewal := w.start(renewReq("a", "x", token, ttl))
		w.wantPending(renewal)
		w.injectCommand(state.Command{Kind: state.KindBreak, Name: "a"})
		w.wantToken(w.do(acquireReq("a", "y", ttl)))
		close(gate)
		d := wantRefusal[*lease.LostError](w, <-renewal)
		if d.NewOwner != "y" || d.Reason != lease.ReasonTaken {
			t.Errorf("lost: got %v, want taken by y", d)
		}
	})
}

func TestGranter_RenewalOfAnUnknownGrantIsLost(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		for name, op := range map[string]Request{
			"another token": renewReq("a", "x", token+1, ttl),
			"another owner": renewReq("a", "y", token, ttl),
			"another name":  renewReq("b", "x", token, ttl),
		} {
			before := len(w.quorum.checkTimes())
			d := wantRefusal[*lease.LostError](w, w.do(op))
			if d.Name != op.Name || d.Owner != op.Owner || d.Token != op.Token {
				t.Errorf("%s: got %v, want the grant that was asked for", name, d)
			}
			if len(w.quorum.checkTimes()) == before {
				t.Errorf("%s: refused without a quorum check", name)
			}
		}
		w.quorum.update(func(q *fakeQuorum) { q.failWith = errors.New("cut off") })
		w.wantError(w.do(renewReq("a", "x", token+1, ttl)), ErrNotExecuted)
	})
}
