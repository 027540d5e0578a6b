package sim

import (
	"context"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/lease"
)

func TestCheckRecord(t *testing.T) {
	status := raftlease.Status{Cluster: "c", NextToken: 100}
	assertErrorContains(t, checkRecordCovers(cluster.Record{Cluster: "c", Token: 100, TTL: longTTL}, status), "")
	for _, r := range []cluster.Record{
		{},
		{Cluster: "d", Token: 100, TTL: longTTL},
		{Cluster: "c", Token: 99, TTL: longTTL},
		{Cluster: "c", Token: 100, TTL: time.Second},
	} {
		assertErrorContains(t, checkRecordCovers(r, status), "does not cover")
	}
}

// The next cluster starts on hosts whose clocks are a day behind. It waits for the old grant and issues a higher token
// only if the cluster record has survived. This also shows that the nodes read the injected dates.
func TestLoseCluster_WithAClockThatIsBehind(t *testing.T) {
	for _, recordToo := range []bool{false, true} {
		runScript(t, 3, func(t *testing.T, w *world) {
			acquire := func(owner string) lease.Grant {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if err := w.awaitAllReady(ctx); err != nil {
					t.Fatal(err)
				}
				g, err := w.newHolder(w.processOf(w.machines["a"]), owner).store().Acquire(ctx, "x", owner, longTTL)
				if err != nil {
					t.Fatal(err)
				}
				return g
			}
			old := acquire("old")
			w.mu.Lock()
			w.loseCluster(recordToo)
			for _, m := range w.allMachines() {
				m.dateError = -day
				w.restartAsync(m)
			}
			w.mu.Unlock()
			next := acquire("next")
			if rose, waited := next.Token > old.Token, old.Check() != nil; rose == recordToo || waited == recordToo {
				t.Errorf("record lost: %t; token %d after %d, and the old grant has expired: %t", recordToo, next.Token, old.Token, waited)
			}
		})
	}
}
