package granter

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

func permitReq(owner string, permits int) Request {
	return AwaitRequest(leasename.Group{Semaphore: "p", Permits: permits}, owner, ttl)
}

func (w *testCluster) wantPermit(r result, want int) uint64 {
	w.Helper()
	if r.err != nil || r.Permit != want || len(r.Tokens) != 1 {
		w.Fatalf("got %+v, want permit %d", r, want)
	}
	return r.Tokens[0]
}

// Rule 49.
func TestAwaitPermit_OwnerGetsOnePermit(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.log.setScript(func(state.Entry) entryFaults { return entryFaults{delay: 10 * time.Millisecond} })
		first := w.start(permitReq("x", 2))
		synctest.Wait()
		w.wantPermit(w.do(permitReq("x", 2)), 1) // while the first command is in flight
		token := w.wantPermit(<-first, 1)
		w.elect("n2", 2)
		if again := w.wantPermit(w.do(permitReq("x", 2)), 1); again != token {
			t.Errorf("the next leader responds with token %d, want %d", again, token)
		}

		other := w.wantPermit(w.do(permitReq("y", 2)), 2)
		attempts := []<-chan result{w.start(permitReq("z", 2)), w.start(permitReq("z", 2))}
		synctest.Wait()
		w.start(releaseReq("p/slot/2", "y", other))
		synctest.Wait()
		w.wantOK(w.do(releaseReq("p/slot/1", "x", token)))
		for _, c := range attempts {
			w.wantPermit(<-c, 2)
		}
		w.wantHolder("p/slot/1", "")
	})
}

// Rule 49: the expiry may fail, and the owner would then have two permits.
func TestAwaitPermit_OwnerWaitsForItsOwnExpiry(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		blocker := w.wantPermit(w.do(permitReq("y", 2)), 1)
		w.wantPermit(w.do(withCallID(permitReq("x", 2), 7)), 2)
		w.wantOK(w.do(releaseReq("p/slot/1", "y", blocker)))
		w.log.setScript(func(state.Entry) entryFaults { return entryFaults{delay: 10 * time.Millisecond} })
		w.wantOK(w.do(Request{Verb: Abandon, Name: "p", Permits: 2, Owner: "x", CallID: 7}))
		w.wantPermit(w.do(permitReq("x", 2)), 2)
	})
}

// While a deployment changes the number of permits, a waiter gets only one that it knows.
func TestAwaitPermit_NumbersOfPermitsDiffer(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.wantPermit(w.do(permitReq("x", 2)), 1)
		token := w.wantPermit(w.do(permitReq("y", 2)), 2)
		fewer := w.start(permitReq("fewer", 1))
		synctest.Wait()
		more := w.start(permitReq("more", 2))
		synctest.Wait()
		w.wantOK(w.do(releaseReq("p/slot/2", "y", token)))
		w.wantPermit(<-more, 2)
		w.wantPending(fewer)
	})
}

func TestAwaitPermit_WaitersAreReported(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("p/slot/1", "x", time.Hour)))
		w.wantToken(w.do(acquireReq("p/slot/2", "x2", time.Hour)))
		after := w.leader().LeaderView(0, 0, nil).Sequence
		ctx, leave := context.WithCancel(w.Context())
		for _, owner := range []string{"y", "z"} {
			w.startCtx(ctx, permitReq(owner, 2))
			synctest.Wait()
		}
		for name, want := range map[string]int{"p": 2, "p/slot/1": 2, "p/slot/2": 2, "p/slot/3": 0} {
			if got := w.do(Request{Verb: Waiters, Name: name}).Waiting; len(got) != want || (want > 0 && got[0].Owner != "y") {
				t.Errorf("the waiters of %s are %v, want %d from y on", name, got, want)
			}
		}
		if use := w.leader().Usage(); use.Waiters != 2 || use.Queue != 2 {
			t.Errorf("got %+v, want 2 waiters in one queue", use)
		}
		status := LeaseStatus{Name: "p/slot/1", Token: token, Waiters: []string{"y", "z"}, WaiterCount: 2}
		w.wantView(0, 0, true, status)
		after = w.wantView(1, after, false, status)
		time.Sleep(waiterReconnectTime)
		for _, name := range []string{"p", "p/slot/1", "p/slot/2"} {
			if e := wantRefusal[*lease.InvalidError](w, w.do(handoverReq(name, "z"))); !strings.Contains(e.Error(), "any permit") {
				t.Errorf("a handover of %s: %v", name, e)
			}
		}
		// No later view would report that the queue of the second permit has changed.
		if got := w.leader().LeaderView(1, after, []string{"p/slot/2"}).Leases[0]; got.WaiterCount != 0 || got.Waiters != nil {
			t.Errorf("the view of the second permit is %+v, want no waiters", got)
		}

		leave()
		synctest.Wait()
		w.wantView(1, after, false, LeaseStatus{Name: "p/slot/1", Token: token})
		if use := w.leader().Usage(); use.Waiters != 0 || use.Queue != 0 {
			t.Errorf("got %+v, want no waiters", use)
		}
	})
}

func TestAwait_Quota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t)
		w.quota.Names = 1
		w.elect("n1", 1)
		w.wantOK(w.do(acquireReq("a", "x", ttl)))
		for _, r := range []Request{permitReq("y", 2), setReq("y", "a", "b")} {
			if got := w.do(r); !errors.As(got.err, new(*lease.FullError)) {
				t.Errorf("verb %d: got %+v, want a FullError", r.Verb, got)
			}
		}
	})
}

func TestAwait_InvalidRequests(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		for _, r := range []Request{permitReq("y", 0), permitReq("y", lease.MaxSlots+1), setReq("y", "a", "a")} {
			if got := w.doCtx(ctx, r); !errors.Is(got.err, lease.ErrInvalid) {
				t.Errorf("%+v: got %+v", r, got)
			}
		}
	})
}

// The log refuses a waiter's acquire, and the waiter gives up before the retry. The permit must go to the next one.
func TestAwaitPermit_FreePermitAfterARefusedEntry(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		var refuse atomic.Bool
		refuse.Store(true)
		w.log.setScript(func(state.Entry) entryFaults {
			if refuse.Swap(false) {
				return entryFaults{refuseWith: errQueueFull}
			}
			return entryFaults{}
		})
		ctx, giveUp := context.WithCancel(w.Context())
		w.startCtx(ctx, permitReq("x", 1))
		synctest.Wait()
		w.start(permitReq("y", 1))
		synctest.Wait()
		giveUp()
		time.Sleep(time.Second)
		w.wantHolder("p/slot/1", "y")
	})
}

// A retry joins an attempt that then loses its permit to a long holder. It must still get another permit.
func TestAwaitPermit_RetryIsNotTiedToALostPermit(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("p/slot/2", "short", time.Hour)))
		w.start(acquireReq("p/slot/1", "long", time.Hour))
		synctest.Wait()
		ctx, reset := context.WithCancel(w.Context())
		w.startCtx(ctx, withCallID(permitReq("x", 2), 7))
		synctest.Wait()
		reset()
		synctest.Wait()
		w.start(withCallID(permitReq("x", 2), 7))
		time.Sleep(time.Second)
		w.wantOK(w.do(releaseReq("p/slot/2", "short", token)))
		w.wantHolder("p/slot/2", "x")
	})
}

// The waiters of one semaphore must leave room for those of other names.
func TestAwaitPermit_OneSemaphoreLeavesRoom(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		w.wantOK(w.do(acquireAllReq("x", time.Hour, "a", "p/slot/1")))
		for i := range maxWaiters {
			w.leader().Start(async.New(w.Context()), permitReq(fmt.Sprint(i), 1), func(Response, error) {})
		}
		w.wantPending(w.start(waitReq("a", "y", ttl)))
	})
}
