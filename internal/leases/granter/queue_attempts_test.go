package granter

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

// queueAttempt queues an acquire of the name "a" with the given call ID, and returns a function that cancels it.
func (w *testCluster) queueAttempt(owner string, callID uint64) (<-chan result, context.CancelFunc) {
	ctx, cancel := context.WithCancel(w.Context())
	c := w.startCtx(ctx, withCallID(waitReq("a", owner, time.Hour), callID))
	synctest.Wait()
	return c, cancel
}

func TestGranter_OnlyOverlappingAttemptsOfOneCallShareAPosition(t *testing.T) {
	for name, c := range map[string]struct {
		firstID, secondID uint64
		owner             string // of the second attempt
		gap               bool
		want              string
	}{
		"one call":      {7, 7, "y", false, "y"},
		"after a gap":   {7, 7, "y", true, "z"},
		"another call":  {7, 8, "y", false, "z"},
		"no call ID":    {0, 0, "y", false, "z"},
		"another owner": {7, 7, "other", false, "z"},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
				_, cancel := w.queueAttempt("y", c.firstID)
				w.queueWaiters("a", "z")
				if c.gap {
					cancel()
					synctest.Wait()
				}
				w.queueAttempt(c.owner, c.secondID)
				cancel()
				synctest.Wait()
				w.wantOK(w.do(releaseReq("a", "x", token)))
				w.wantHolder("a", c.want)
			})
		})
	}
}

// G4: a holder counts from the time at which it sent an attempt, so only the reports cover the whole wait.
func TestGranter_QueueTimeIsThatOfTheAttempt(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		earlier, _ := w.queueAttempt("y", 7)
		time.Sleep(3 * time.Second)
		later, _ := w.queueAttempt("y", 7)
		time.Sleep(time.Second)
		if got := w.do(Request{Verb: Waiters, Name: "a"}).Waiting; len(got) != 1 || got[0].Waited < 4*time.Second {
			t.Errorf("waiters: got %+v, want one that has waited for 4s", got)
		}
		w.wantOK(w.do(releaseReq("a", "x", token)))
		a, b := <-earlier, <-later
		if w.wantToken(a) != w.wantToken(b) || a.QueueTime.Round(time.Second) != 4*time.Second || b.QueueTime.Round(time.Second) != time.Second {
			t.Errorf("got %+v and %+v, want one token, after 4s and 1s", a, b)
		}
		acquires, _ := w.log.commands(state.KindAcquire)
		if got := acquires[len(acquires)-1].WaitedText(); !strings.HasPrefix(got, "4") {
			t.Errorf("wait in the history: got %s, want 4s", got)
		}
	})
}

// The grant goes to the later attempt, so the timeout of the earlier one cannot end it.
func TestGranter_HandoverSurvivesTheEndOfAnEarlierAttempt(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.queueWaiters("a", "z")
		_, cancel := w.queueAttempt("y", 7)
		handover := w.start(handoverReq("a", "y"))
		later, _ := w.queueAttempt("y", 7)
		w.log.latency = time.Second
		w.start(releaseReq("a", "x", token))
		synctest.Wait()
		cancel()
		if got, want := w.wantToken(<-later), w.wantToken(<-handover); got != want {
			t.Errorf("token: got %d, want that of the handover, %d", got, want)
		}
		time.Sleep(ttl)
		w.wantHolder("a", "y")
	})
}

func TestGranter_AttemptKeepsThePositionOfACanceledOne(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		remaining, _ := w.queueAttempt("y", 7)
		w.queueWaiters("a", "z")
		canceled, cancel := w.queueAttempt("y", 7)
		w.log.latency = time.Second
		w.start(releaseReq("a", "x", token))
		synctest.Wait()
		cancel()
		w.wantError(<-canceled, lease.ErrUnknownOutcome)
		time.Sleep(5 * time.Second)
		w.wantHolder("a", "y")
		w.wantToken(<-remaining)
	})
}

// The canceled attempt had the grant by a handover, so the remaining one is not next.
func TestGranter_AttemptStaysQueuedWhileItsOwnersGrantEnds(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.queueWaiters("a", "first")
		w.queueAttempt("y", 7)
		w.queueWaiters("a", "last")
		w.start(handoverReq("a", "y"))
		_, cancel := w.queueAttempt("y", 7)
		w.log.latency = time.Second
		w.start(releaseReq("a", "x", token))
		synctest.Wait()
		cancel()
		time.Sleep(5 * time.Second)
		if got := w.do(Request{Verb: Waiters, Name: "a"}).Waiting; len(got) != 2 || got[0].Owner != "y" {
			t.Errorf("waiters: got %+v, want y and last", got)
		}
	})
}

func TestGranter_AbandonEndsTheGrantOfOverlappingAttempts(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		earlier, _ := w.queueAttempt("y", 7)
		later, _ := w.queueAttempt("y", 7)
		w.log.setScript(onFirst(state.KindAcquire, entryFaults{afterApply: func() { time.Sleep(time.Second) }}))
		w.wantOK(w.do(releaseReq("a", "x", token)))
		w.wantToken(<-earlier)
		w.wantToken(<-later)
		w.wantOK(w.do(abandonReq("a", "y", 7)))
		time.Sleep(time.Second)
		w.wantHolder("a", "")
	})
}
