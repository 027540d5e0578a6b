package sim

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

// G3: a disk moves to another host while its process runs, and the network is split. The old process
// and one voter must have stopped renewing before the new process and the third voter serve.
func TestSuccessor_BeginsWhenTheOldProcessHasEnded(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	for name, c := range map[string]struct {
		follower bool
		symptom  moveSymptom
	}{
		"the leader's disk vanishes": {false, filesVanish},
		"the leader's writes fail":   {false, writesFail},
		"the leader's writes hang":   {false, writesHang},
		"a follower's writes hang":   {true, writesHang},
	} {
		t.Run(name, func(t *testing.T) {
			runScript(t, 3, func(t *testing.T, w *world) {
				w.step(noop)
				w.mu.Lock()
				moved := w.leader()
				near := w.randomOther(moved)
				if c.follower {
					moved, near = near, moved
				}
				holder := near.process.node()
				w.mu.Unlock()
				g, err := holder.Acquire(t.Context(), "x", "holder", time.Minute)
				if err != nil {
					t.Fatal(err)
				}
				w.mu.Lock()
				var far *machine
				for _, id := range w.machineIDs {
					if id != moved.id && id != near.id {
						far = w.machines[id]
					}
				}
				cut := func(a, b *machine) {
					w.setLink(a.id, b.id, memnet.Link{Cut: true})
					w.setLink(b.id, a.id, memnet.Link{Cut: true})
				}
				cut(moved, far)
				cut(near, far)
				repair := w.moveToNewHost(moved, c.symptom)
				cut(moved, near)
				rival := far.process.node()
				w.mu.Unlock()
				defer w.step(repair)

				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				for term := rival.Status().Term; rival.Status().Term == term && ctx.Err() == nil; {
					time.Sleep(10 * time.Millisecond)
				}
				if err := rival.Ready(ctx); err != nil {
					t.Fatal(err)
				}
				if _, err := holder.Renew(ctx, g, time.Minute); err == nil {
					t.Error("the old leader renewed a lease while the new leader was serving")
				}
			})
		})
	}
}

func TestSuccessor_ReportsWhyItWaits(t *testing.T) {
	runScript(t, 3, func(t *testing.T, w *world) {
		w.step(noop)
		w.mu.Lock()
		m := w.leader()
		repair := startSuccessor(w, m)
		w.mu.Unlock()
		defer w.step(repair)
		time.Sleep(5 * time.Second)
		w.mu.Lock()
		defer w.mu.Unlock()
		if got := m.process.node().Status().Waiting; !strings.Contains(got, "another host") {
			t.Errorf("Status.Waiting is %q, want it to mention another host", got)
		}
	})
}

// A successor that is waiting for the old process to end responds to discovery probes, but stores no entries. The
// voters must not rely on it for their quorum.
func TestSuccessor_DoesNotCountForQuorumWhileWaiting(t *testing.T) {
	runScript(t, 3, func(t *testing.T, w *world) {
		w.step(noop)
		w.mu.Lock()
		leader := w.leader()
		n, moved := leader.process.node(), w.randomOther(leader)
		repair := w.moveToNewHost(moved, filesVanish)
		w.mu.Unlock()
		defer w.step(repair)
		time.Sleep(5 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		for _, id := range w.memberIDs() {
			if id == leader.id || id == moved.id {
				continue
			}
			if err := n.RemoveMember(ctx, id); !errors.Is(err, lease.ErrInvalid) {
				t.Errorf("remove the only active follower: got %v, want a refusal", err)
			}
		}
		if _, err := n.Acquire(ctx, "x", "holder", time.Second); err != nil {
			t.Error(err)
		}
	})
}

// A guest moves to another host, and its old host crashes later. That crash must not affect the next guest with the
// same name.
func TestSuccessor_OldHostCrashSparesReturningGuest(t *testing.T) {
	runScript(t, 3, func(t *testing.T, w *world) {
		w.addGuest(w.machines["a"])
		w.step(noop)
		var repair func()
		w.step(func() { repair = startSuccessor(w, w.guest()) })
		w.step(func() { removeGuest(w, nil) })
		w.mu.Lock()
		w.nameCounter = 0 // so that even a newly generated name equals the old one
		w.mu.Unlock()
		if !w.addGuest(w.machines["a"]) {
			t.Fatal("the first guest is still there")
		}
		time.Sleep(300 * time.Millisecond)
		w.step(repair)
	})
}
