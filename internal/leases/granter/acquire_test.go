package granter

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/leases/state"
	"github.com/raftlease/raftlease/lease"
)

func TestGranter_AcquireOfAFreeNameTakesALargerToken(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		last := uint64(0)
		for i := range 5 {
			owner := fmt.Sprint("x", i)
			token := w.wantToken(w.do(acquireReq("a", owner, ttl)))
			if token <= last {
				t.Errorf("token: got %d after %d, want a larger one (G2)", token, last)
			}
			last = token
			w.wantOK(w.do(releaseReq("a", owner, token)))
		}
	})
}

// The refusal names the holder, and needs a quorum check, like every refusal.
func TestGranter_RefusalNeedsAQuorumCheck(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		time.Sleep(time.Second)
		before, entries := len(w.quorum.checkTimes()), w.entryCount()
		d := wantRefusal[*lease.HeldError](w, w.do(acquireReq("a", "y", ttl)))
		if d.Owner != "x" || d.Token != token || d.Remaining > lease.Longer(ttl)-time.Second || d.Remaining < ttl-2*time.Second {
			t.Errorf("held: got %v, want owner x with token %d for another 9s", d, token)
		}
		if len(w.quorum.checkTimes()) != before+1 || w.entryCount() != entries {
			t.Errorf("got %d quorum checks and %d entries, want one check and no entry", len(w.quorum.checkTimes())-before, w.entryCount()-entries)
		}
		w.quorum.update(func(q *fakeQuorum) { q.failWith = errors.New("cut off") })
		w.wantError(w.do(acquireReq("a", "y", ttl)), ErrNotExecuted)
	})
}

// An acquire is not refused if the name became free during its quorum check.
func TestGranter_AcquireRechecksAfterQuorumCheck(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		gate := make(chan struct{})
		w.quorum.update(func(q *fakeQuorum) { q.blockUntil = gate })
		y := w.start(acquireReq("a", "y", ttl))
		w.wantPending(y)
		w.wantOK(w.do(releaseReq("a", "x", token)))
		close(gate)
		w.wantToken(<-y)
	})
}

// When two acquires race for a free name, the log decides, and its refusal needs no quorum check.
func TestGranter_RaceForAFreeName(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		checks := len(w.quorum.checkTimes())
		x, y := w.start(acquireReq("a", "x", ttl)), w.start(acquireReq("a", "y", ttl))
		won, lost := <-x, <-y
		if won.err != nil {
			won, lost = lost, won
		}
		token := w.wantToken(won)
		if d := wantRefusal[*lease.HeldError](w, lost); d.Token != token || d.Owner != w.owner("a") || d.Remaining <= 0 {
			t.Errorf("held: got %v, want the holder %q with token %d", d, w.owner("a"), token)
		}
		if n := len(w.quorum.checkTimes()) - checks; n != 0 {
			t.Errorf("quorum checks: got %d, want none", n)
		}
	})
}

func TestGranter_AcquireByTheHolderKeepsTheToken(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		time.Sleep(ttl - time.Second)
		before := w.entryCount()
		if again := w.wantToken(w.do(acquireReq("a", "x", ttl))); again != token {
			t.Errorf("token: got %d, want %d", again, token)
		}
		if w.entryCount() != before {
			t.Errorf("entries: got %d, want none: it is like a renewal", w.entryCount()-before)
		}
		time.Sleep(ttl - time.Second)
		w.wantHolder("a", "x")
		time.Sleep(2 * time.Second)
		if next := w.wantToken(w.do(acquireReq("a", "x", ttl))); next <= token {
			t.Errorf("token after expiry: got %d, want one above %d", next, token)
		}
	})
}

// The holder acquires its lease again with a longer TTL. If the grant is broken just before that acquire commits, the
// acquire gets a new grant.
func TestGranter_AcquireByTheHolderAfterABreakInTheLog(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		token := w.wantToken(w.do(acquireReq("a", "x", ttl)))
		w.log.setScript(onFirst(state.KindAcquire, entryFaults{beforeCommit: func() { w.injectCommand(state.Command{Kind: state.KindBreak, Name: "a"}) }}))
		if got := w.wantToken(w.do(acquireReq("a", "x", 2*ttl))); got != token+1 {
			t.Errorf("token: got %d, want %d: the first was broken", got, token+1)
		}
	})
}

// Case 19: if a waiter cancels while its Acquire is in flight, its grant is ended at once, and the next waiter gets
// the name in the same entry.
func TestGranter_GrantOfAWaiterThatLeftIsEnded(t *testing.T) {
	for _, behindRelease := range []bool{true, false} {
		t.Run(fmt.Sprint("behind a release ", behindRelease), func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				var token uint64
				if behindRelease {
					token = w.wantToken(w.do(acquireReq("a", "x", ttl)))
				}
				ctx, cancel := context.WithCancel(w.Context())
				gate := make(chan struct{})
				gone := w.startCtx(ctx, waitReq("a", "gone", time.Hour))
				if behindRelease {
					synctest.Wait()
					w.log.setScript(onFirst(state.KindRelease, entryFaults{blockUntil: gate}))
					release := w.start(releaseReq("a", "x", token))
					defer func() { w.wantOK(<-release) }()
				} else {
					w.log.setScript(onFirst(state.KindAcquire, entryFaults{blockUntil: gate}))
				}
				synctest.Wait()
				cancel()
				w.wantError(<-gone, lease.ErrUnknownOutcome)
				var next <-chan result
				if behindRelease {
					next = w.start(waitReq("a", "next", ttl))
				}
				synctest.Wait()
				close(gate)
				time.Sleep(100 * time.Millisecond)
				if behindRelease {
					w.wantToken(<-next)
				} else {
					w.wantHolder("a", "")
				}
				if es, _ := w.log.commands(state.KindExpire); len(es) != 1 {
					t.Errorf("expiries: got %d, want one that ends the abandoned grant", len(es))
				}
			})
		})
	}
}

// The expiry of an abandoned grant is retried if its entry fails.
func TestGranter_RetriesExpiryOfAnAbandonedGrant(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		ctx, cancel := context.WithCancel(w.Context())
		gate := make(chan struct{})
		w.log.setScript(onFirst(state.KindAcquire, entryFaults{blockUntil: gate}))
		gone := w.startCtx(ctx, acquireReq("a", "gone", time.Hour))
		synctest.Wait()
		cancel()
		w.wantError(<-gone, lease.ErrUnknownOutcome)
		w.log.setScript(onFirst(state.KindExpire, entryFaults{refuseWith: errQueueFull}))
		close(gate)
		time.Sleep(time.Second)
		w.wantHolder("a", "")
	})
}

// The grant of a canceled acquire stays if the same owner has retried the acquire. The retry either shares a log entry
// with the canceled acquire, or arrives just after that entry was applied.
func TestGranter_ClaimedGrantIsNotTakenBack(t *testing.T) {
	for _, packed := range []bool{true, false} {
		t.Run(fmt.Sprint("packed ", packed), func(t *testing.T) {
			withLeader(t, func(w *testCluster) {
				ctx, cancel := context.WithCancel(w.Context())
				gate, report := make(chan struct{}), make(chan struct{})
				w.log.setScript(func(e state.Entry) entryFaults {
					if e.Commands[0].Name == "a" && hasCommand(e, state.KindAcquire) {
						return entryFaults{blockUntil: gate, afterApply: func() { <-report }}
					}
					return entryFaults{blockUntil: gate}
				})
				if packed { // the next commands wait for this entry, and then share one
					w.start(acquireReq("b", "x", ttl))
					synctest.Wait()
				}
				gone := w.startCtx(ctx, acquireReq("a", "x", ttl))
				var again <-chan result
				if packed {
					synctest.Wait()
					again = w.start(acquireReq("a", "x", ttl))
				}
				synctest.Wait()
				close(gate)
				time.Sleep(time.Second)
				cancel()
				w.wantError(<-gone, lease.ErrUnknownOutcome)
				if !packed {
					again = w.start(acquireReq("a", "x", ttl))
					time.Sleep(100 * time.Millisecond)
				}
				close(report)
				token := w.wantToken(<-again)
				time.Sleep(ttl / 2)
				w.wantOK(w.do(renewReq("a", "x", token, ttl)))
				if es, _ := w.log.commands(state.KindExpire); len(es) != 0 {
					t.Errorf("expiries: got %v, want none", es)
				}
			})
		})
	}
}

// A grant that commits just as its caller's context ends is expired, because the caller never receives it.
func TestGranter_GrantThatRacesWithCancellationIsEnded(t *testing.T) {
	withLeader(t, func(w *testCluster) {
		ctx, cancel := context.WithCancel(w.Context())
		w.log.setScript(func(state.Entry) entryFaults { return entryFaults{delay: 100 * time.Millisecond} })
		answer := make(chan result, 1)
		w.leader().Start(async.New(ctx), acquireReq("a", "x", ttl), func(a Response, err error) { answer <- result{a, err} })
		cancel() // the task itself is not canceled yet
		w.wantError(<-answer, lease.ErrUnknownOutcome)
		time.Sleep(time.Second)
		if n := w.log.machine.Live(); n != 0 {
			t.Errorf("live: got %d, want 0", n)
		}
	})
}
