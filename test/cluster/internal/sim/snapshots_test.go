package sim

import (
	"context"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

// makeFollowerLag cuts a follower off while 1.3 MB is written, and then reconnects it at the lowest supported
// bandwidth.
func makeFollowerLag(t *testing.T, w *world) (lead, follower *machine) {
	w.step(noop)
	w.mu.Lock()
	lead = w.leader()
	follower = w.randomOther(lead)
	w.mu.Unlock()
	w.setLinks(follower, memnet.Link{Cut: true})
	if err := putBallast(w.processOf(lead), lease.MaxDataLen); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
	w.setLinks(follower, memnet.Link{Bandwidth: minBandwidth})
	return lead, follower
}

func TestNarrowLink_AFollowerCatchesUp(t *testing.T) {
	for name, c := range map[string]struct {
		snapshotEvery uint64
		installs      int
	}{"from the log": {1000, 0}, "from a snapshot": {defaultSnapshotEvery, 1}} {
		t.Run(name, func(t *testing.T) {
			runScriptWith(t, Options{Nodes: 3, SnapshotEvery: c.snapshotEvery}, func(t *testing.T, w *world) {
				lead, follower := makeFollowerLag(t, w)
				began, want := time.Now(), w.processOf(lead).node().Status().CommitIndex
				for w.processOf(follower).node().Status().AppliedIndex < want && time.Since(began) < time.Minute {
					time.Sleep(time.Second)
				}
				const transfer = ballastLeaseCount * lease.MaxDataLen / minBandwidth * time.Second
				if took := time.Since(began); took < transfer-5*time.Second || took > 2*transfer {
					t.Errorf("the follower took %v or more to catch up, and the transfer alone takes %v", took, transfer)
				}
				w.replicas.mu.Lock()
				defer w.replicas.mu.Unlock()
				if got := w.replicas.snapshotInstalls.All; got != c.installs {
					t.Errorf("%d snapshots installed, want %d", got, c.installs)
				}
			})
		})
	}
}

// No bound of G9 applies to a repaired link while it still delivers its queue slowly.
func TestNarrowLink_IsDegradedUntilItsQueueHasDrained(t *testing.T) {
	runScript(t, 3, func(t *testing.T, w *world) {
		lead, follower := makeFollowerLag(t, w)
		want := w.processOf(lead).node().Status().CommitIndex
		time.Sleep(5 * time.Second)
		w.setLinks(follower, memnet.Link{})
		for c := degraded; c != healthy; time.Sleep(time.Second) {
			w.mu.Lock()
			c = w.pathCondition(lead.host, follower.host)
			w.mu.Unlock()
		}
		if got := w.processOf(follower).node().Status().AppliedIndex; got < want {
			t.Errorf("the path counts as healthy while the follower is at index %d of %d", got, want)
		}
	})
}

// The receiver of a snapshot votes for the next leader without waiting for the rest of the transfer.
func TestLargeSnapshot_TheLeaderDiesDuringTheTransfer(t *testing.T) {
	runScript(t, 3, func(t *testing.T, w *world) {
		lead, follower := makeFollowerLag(t, w)
		time.Sleep(10 * time.Second)
		w.mu.Lock()
		w.connect(follower)
		w.setLinksLocked(lead, true, true, memnet.Link{Cut: true}) // a power failure resets no connection
		w.mu.Unlock()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := w.processOf(follower).node().Ready(ctx); err != nil {
			t.Errorf("no leader serves after 5 s: %v", err)
		}
	})
}
