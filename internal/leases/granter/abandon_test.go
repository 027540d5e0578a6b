package granter

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

func withCallID(r Request, id uint64) Request {
	r.CallID = id
	return r
}

func abandonReq(name, owner string, id uint64) Request {
	return Request{Verb: Abandon, Name: name, Owner: owner, CallID: id}
}

func TestGranter_AbandonPassesTheLeaseOn(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		for range 2 { // two attempts of one call
			w.wantToken(w.do(withCallID(waitReq("a", "gone", time.Hour), 7)))
		}
		next := w.start(waitReq("a", "next", ttl))
		synctest.Wait()
		w.wantOK(w.do(abandonReq("a", "gone", 7)))
		time.Sleep(time.Second)
		w.wantHolder("a", "next")
		w.wantToken(<-next)
	})
}

// G3: in each case, a call other than call 7 of owner x relies on the grant.
func TestGranter_AbandonSparesTheGrantOfAnotherCall(t *testing.T) {
	call7, all := withCallID(acquireReq("a", "x", ttl), 7), Request{Verb: AcquireAll, Names: []string{"a"}, Owner: "x", TTL: ttl, CallID: 8}
	for name, requests := range map[string][]Request{
		"held before":               {withCallID(call7, 8), call7},
		"held before, without ID":   {withCallID(call7, 0), call7},
		"held before, shorter":      {withCallID(acquireReq("a", "x", ttl/2), 8), call7},
		"acquired since":            {call7, withCallID(call7, 8)},
		"acquired since, no ID":     {call7, withCallID(call7, 0)},
		"acquired since, longer":    {call7, withCallID(acquireReq("a", "x", 2*ttl), 8)},
		"acquired since, in a set":  {call7, all},
		"acquired between attempts": {call7, withCallID(call7, 8), call7},
		"renewed since":             {call7, renewReq("a", "x", 1, ttl)},
		"released and acquired":     {call7, releaseReq("a", "x", 1), withCallID(call7, 0)},
		"another owner's ID":        {withCallID(acquireReq("a", "y", ttl), 7)},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				for _, r := range requests {
					w.wantOK(w.do(r))
				}
				w.wantOK(w.do(abandonReq("a", "x", 7)))
				w.wantOK(w.do(abandonReq("a", "x", 0)))
				time.Sleep(time.Second)
				w.wantHolder("a", requests[0].Owner)
			})
		})
	}
}

// G3: the next leader does not know which calls have received a grant.
func TestGranter_AbandonSparesAnInheritedGrant(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		call7 := withCallID(acquireReq("a", "x", ttl), 7)
		w.wantToken(w.do(call7))
		g := w.elect("other", w.leader().Term()+1)
		w.wantToken(execute(w.Context(), g, call7))
		w.wantOK(execute(w.Context(), g, abandonReq("a", "x", 7)))
		time.Sleep(time.Second)
		w.wantHolder("a", "x")
	})
}

// G3: another call of the owner is in the log, but not yet applied, when Abandon arrives. Or it arrives while the
// expiry is in flight.
func TestGranter_AbandonRacesWithAnotherCall(t *testing.T) {
	abandon, other := abandonReq("a", "x", 7), Request{Verb: AcquireAll, Names: []string{"a"}, Owner: "x", TTL: ttl}
	for name, requests := range map[string][2]Request{
		"the acquire is first": {other, abandon},
		"the expiry is first":  {abandon, acquireReq("a", "x", ttl)},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				w.wantToken(w.do(withCallID(acquireReq("a", "x", ttl), 7)))
				w.log.setScript(func(state.Entry) entryFaults { return entryFaults{delay: 100 * time.Millisecond} })
				first := w.start(requests[0])
				synctest.Wait()
				w.wantOK(w.do(requests[1]))
				w.wantOK(<-first)
				time.Sleep(time.Second)
				w.wantHolder("a", "x")
			})
		})
	}
}

func TestGranter_AbandonOvertakesItsAcquire(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "holder", ttl)))
		queued := w.start(withCallID(waitReq("a", "gone", time.Hour), 7))
		synctest.Wait()
		w.wantOK(w.do(abandonReq("a", "gone", 7)))
		w.wantOK(w.do(releaseReq("a", "holder", token)))
		w.wantError(<-queued, lease.ErrInvalid)
		time.Sleep(time.Second)
		w.wantHolder("a", "")

		entries := w.entryCount()
		w.wantError(w.do(withCallID(waitReq("a", "gone", time.Hour), 7)), lease.ErrInvalid)
		if n := w.entryCount() - entries; n != 0 {
			t.Errorf("an attempt that arrived after its Abandon wrote %d entries", n)
		}
		w.wantToken(w.do(withCallID(waitReq("a", "other", ttl), 7)))
	})
}

func TestGranter_AbandonedAcquireAllKeepsEarlierGrants(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.wantToken(w.do(acquireReq("b", "x", ttl)))
		r := Request{Verb: AcquireAll, Names: []string{"a", "b", "c"}, Owner: "x", TTL: ttl, CallID: 7}
		w.wantOK(w.do(r))
		r.Verb = Abandon
		w.wantOK(w.do(r))
		time.Sleep(time.Second)
		w.wantHolder("a", "")
		w.wantHolder("b", "x")
		w.wantHolder("c", "")
	})
}

// Callers cannot make the set grow without bound.
func TestRecentCalls_ForgetsTheOldest(t *testing.T) {
	var r recentCalls
	const n = 2*abandonedCallsKept + 1
	for id := range uint64(n) {
		r.add(callKey{"x", id + 1})
	}
	if r.contains(callKey{"x", 1}) || !r.contains(callKey{"x", n - abandonedCallsKept + 1}) {
		t.Errorf("the set has %d calls, want the latest %d and not the first", len(r.newer)+len(r.older), abandonedCallsKept)
	}
}
