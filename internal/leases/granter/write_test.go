package granter

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/raftlease/raftlease/lease"
)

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
		w.quorum.update(func(q *fakeQuorum) { q.failWith = errors.New("cut off") })
		w.wantError(w.do(releaseReq("a", "x", token)), ErrNotExecuted)
	})
}

// G7: only the holder of the live grant can write the lease's data.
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
