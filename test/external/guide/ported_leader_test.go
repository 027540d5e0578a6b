package guide

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/jobs"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// runControllers is the port of client-go's OnStartedLeading in docs/guides/other-tools.md.
func runControllers(ctx context.Context, store jobs.Store, syncPods, syncNodes func(context.Context)) error {
	job := lease.Job{Name: "autoscaler/leader", Margin: 5 * time.Second}
	return lease.RunLoop(ctx, store, job, func(ctx context.Context, _ lease.Grant) error {
		var workers sync.WaitGroup
		workers.Go(func() { syncPods(ctx) }) // each runs until ctx ends
		workers.Go(func() { syncNodes(ctx) })
		workers.Wait() // returning releases the lease
		return nil
	})
}

func TestPortedLeader_WorksOnOneReplicaAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := memstore.New()
		defer store.Close()
		var working, started atomic.Int32
		controller := func(ctx context.Context) {
			started.Add(1)
			if n := working.Add(1); n > 2 {
				t.Errorf("%d controllers work at once, want the 2 of one replica", n)
			}
			<-ctx.Done()
			time.Sleep(time.Second) // the next leader must wait for this too
			working.Add(-1)
		}
		var replicas sync.WaitGroup
		for i := range 3 { // each leads, until it stops
			replicas.Go(func() {
				ctx, stop := context.WithTimeout(t.Context(), time.Duration(i+1)*time.Hour)
				defer stop()
				if err := runControllers(ctx, store, controller, controller); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(time.Minute)
		}
		replicas.Wait()
		if n := started.Load(); n != 6 {
			t.Errorf("%d controllers have started, want 2 on each of 3 replicas", n)
		}
	})
}
