package granter

import (
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"
)

// wantView requests a leader view and checks its leases, ignoring their remaining times. It returns the sequence
// number for the next call.
func (w *testCluster) wantView(term, after uint64, complete bool, want ...LeaseStatus) uint64 {
	w.Helper()
	p := w.leader().LeaderView(term, after, nil)
	for i := range p.Leases {
		if p.Leases[i].Token != 0 && p.Leases[i].Remaining <= 0 {
			w.Errorf("%+v has no time left", p.Leases[i])
		}
		p.Leases[i].Remaining = 0
	}
	if p.Complete != complete || (len(p.Leases)+len(want) > 0 && !reflect.DeepEqual(p.Leases, want)) {
		w.Errorf("complete %v %+v\nwant %v %+v", p.Complete, p.Leases, complete, want)
	}
	return p.Sequence
}

func TestLeaderView_ListsChangedLeases(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.wantToken(w.do(acquireReq("quiet", "x", ttl)))
		after := w.wantView(0, 0, true)
		waiting := w.queueWaiters("a", "y", "z")
		after = w.wantView(1, after, false, LeaseStatus{Name: "a", Token: token, Waiters: []string{"y", "z"}, WaiterCount: 2})
		after = w.wantView(1, after, false)
		handover := w.start(handoverReq("a", "z"))
		synctest.Wait()
		after = w.wantView(1, after, false, LeaseStatus{Name: "a", Token: token, Waiters: []string{"y", "z"}, WaiterCount: 2, WantedBy: "z"})
		w.wantOK(w.do(releaseReq("a", "x", token)))
		next := w.wantToken(<-waiting["z"])
		w.wantToken(<-handover)
		w.wantView(1, after, false, LeaseStatus{Name: "a", Token: next, Waiters: []string{"y"}, WaiterCount: 1})
		w.wantView(7, after, true, LeaseStatus{Name: "a", Token: next, Waiters: []string{"y"}, WaiterCount: 1})
	})
}

// The view lists only the first waiters, but counts all of them, and each owner once.
func TestLeaderView_CountsOwners(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		var owners []string
		for i := range 40 {
			owners = append(owners, fmt.Sprint("w", i))
		}
		w.queueWaiters("a", owners...)
		w.queueWaiters("a", owners[0], owners[39])
		w.wantView(0, 0, true, LeaseStatus{Name: "a", Token: token, Waiters: owners[:maxViewWaiters], WaiterCount: 40})
	})
}

func TestLeaderView_IsCompleteWhenChangesAreForgotten(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.queueWaiters("a", "y")
		after := w.wantView(0, 0, true, LeaseStatus{Name: "a", Token: token, Waiters: []string{"y"}, WaiterCount: 1})
		for i := range changeLogSize + 1 {
			w.leader().mu.Lock()
			w.leader().changes.add(fmt.Sprint(i))
			w.leader().mu.Unlock()
		}
		w.wantView(1, after, true, LeaseStatus{Name: "a", Token: token, Waiters: []string{"y"}, WaiterCount: 1})
	})
}

// A holder is reported as silent if it has renewed and then stops renewing. A holder is not silent if it never renewed,
// or if its last renewal raised the TTL, as AtLeast does when a job ends.
func TestLeaderView_ReportsSilentHolders(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		stops := w.wantToken(w.do(acquireReq("stops", "x", ttl)))
		w.wantToken(w.do(acquireReq("by hand", "x", ttl)))
		leaves := w.wantToken(w.do(acquireReq("leaves", "x", ttl)))
		w.wantOK(w.do(renewReq("stops", "x", stops, ttl)))
		w.wantOK(w.do(renewReq("leaves", "x", leaves, ttl)))
		w.wantOK(w.do(renewReq("leaves", "x", leaves, 2*ttl)))
		time.Sleep(ttl / 3)
		after := w.wantView(1, 0, false)
		time.Sleep(ttl / 3)
		after = w.wantView(1, after, false, LeaseStatus{Name: "stops", Token: stops, Silent: true})
		w.wantOK(w.do(renewReq("stops", "x", stops, ttl)))
		after = w.wantView(1, after, false, LeaseStatus{Name: "stops", Token: stops})
		time.Sleep(ttl * 2 / 3)
		after = w.wantView(1, after, false, LeaseStatus{Name: "stops", Token: stops, Silent: true})
		time.Sleep(ttl)
		w.wantView(1, after, false, LeaseStatus{Name: "stops"})
	})
}

// A new leader has seen no renewals yet. It still reports a holder as silent if that holder does not reconnect, for
// example because it died together with the previous leader.
func TestLeaderView_AfterTakeOver(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		short := w.wantToken(w.do(acquireReq("short", "x", ttl)))
		w.wantToken(w.do(acquireReq("long", "x", time.Hour)))
		w.elect("n2", 2)
		time.Sleep(ttl * 2 / 3)
		w.wantView(0, 0, true, LeaseStatus{Name: "short", Token: short, Silent: true})
		time.Sleep(45 * time.Minute)
		w.wantView(0, 0, true)
	})
}
