package granter

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A quorum check has a time limit.
func TestGranter_QuorumCheckTimesOut(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		defer close(gate)
		w.quorum.update(func(q *fakeQuorum) { q.blockUntil = gate })
		begin := time.Now()
		w.wantError(w.do(renewReq("a", "x", token, ttl)), ErrNotExecuted)
		if d := time.Since(begin); d != quorumTimeout {
			t.Errorf("failed after %v, want %v", d, quorumTimeout)
		}
	})
}

// Rule 1: a renewal that arrives during a quorum check waits for the next one.
func TestGranter_RenewalNeedsAQuorumCheckThatStartsLater(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		w.quorum.update(func(q *fakeQuorum) { q.blockUntil = gate })
		first := w.start(renewReq("a", "x", token, ttl))
		synctest.Wait()
		time.Sleep(time.Millisecond)
		sent := time.Now()
		second := w.start(renewReq("a", "x", token, ttl))
		w.wantPending(second)
		time.Sleep(time.Millisecond)
		close(gate)
		w.wantOK(<-first)
		w.wantPending(second)
		w.wantOK(<-second)
		starts := w.quorum.checkTimes()
		if last := starts[len(starts)-1]; len(starts) != 2 || last.Before(sent) {
			t.Errorf("quorum checks began at %v, want two and the last not before %v", starts, sent)
		}
	})
}

// Rule 1, G3: a renewal fails if the voters have promised a later term when the quorum check reaches them.
func TestGranter_RenewalFailsWhenALaterTermWasPromised(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.quorum.update(func(q *fakeQuorum) { q.promisedTerm = 2 })
		w.wantError(w.do(renewReq("a", "x", token, ttl)), ErrNotExecuted)
	})
}

func TestGranter_RenewalsShareAQuorumCheck(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		tokens := make([]uint64, 1000)
		for i := range tokens {
			tokens[i] = w.wantToken(w.do(acquireReq(fmt.Sprint("a", i), "x", time.Minute)))
		}
		before := len(w.quorum.checkTimes())
		var wg sync.WaitGroup
		for i, token := range tokens {
			wg.Go(func() { w.wantOK(w.do(renewReq(fmt.Sprint("a", i), "x", token, time.Minute))) })
		}
		wg.Wait()
		if n := len(w.quorum.checkTimes()) - before; n < 1 || n > 3 {
			t.Errorf("quorum checks for 1000 renewals at once: got %d, want 1 to 3", n)
		}
	})
}
