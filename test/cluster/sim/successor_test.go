package sim

import (
	"context"
	"testing"
	"time"

	"github.com/raftlease/raftlease/transport/memnet"
)

// G3: the leader's disk has moved to another process, which may vote with it. Once the leader knows that
// its disk is gone, it and one follower are no majority, also while it still tries to hand over.
func TestSuccessor_TheOldProcessConfirmsNothing(t *testing.T) {
	scripted(t, 3, func(t *testing.T, w *world) {
		w.step(nothing)
		w.mu.Lock()
		lead := w.leader()
		old, near := lead.process.node(), w.other(lead)
		holder := near.process.node()
		w.mu.Unlock()
		g, err := holder.Acquire(t.Context(), "x", "holder", time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		w.mu.Lock()
		for _, id := range w.ids {
			if id != lead.id && id != near.id {
				w.link(lead.id, id, memnet.Link{Cut: true})
			}
		}
		mend := successor(w, lead)
		for _, id := range w.ids {
			if id != near.id {
				w.link(near.id, id, memnet.Link{Cut: true})
				w.link(id, near.id, memnet.Link{Cut: true})
			}
		}
		w.mu.Unlock()
		defer w.step(mend)
		for old.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := holder.Renew(ctx, g, time.Minute); err == nil {
			t.Error("the old process has renewed the lease")
		}
	})
}
