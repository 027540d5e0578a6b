package waiting

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/memnet"
	"github.com/raftlease/raftlease/lease"
)

// busyRig is a cluster whose workers stop with the test.
type busyRig struct {
	*distantCluster
	ctx     context.Context
	workers sync.WaitGroup
}

func withBusyRig(t *testing.T, delay time.Duration, f func(*busyRig)) {
	if testing.Short() {
		t.Skip("slow: makes hundreds of grants")
	}
	t.Run("", func(t *testing.T) {
		withCluster(t, delay, min(delay, time.Millisecond), func(c *distantCluster) {
			link := memnet.Link{Delay: Scenario{delay: delay}.drawDelay}
			c.setLinks(link)
			ctx, cancel := context.WithCancel(c.Context())
			r := &busyRig{distantCluster: c, ctx: ctx}
			f(r)
			c.setLinks(link)
			cancel()
			r.workers.Wait()
		})
	})
}

// hold holds a permit or a lock (one name), or a set, for about d.
func (r *busyRig) hold(s lease.Store, job lease.Job, d time.Duration, names ...string) error {
	job.Logger, d = newLogger(), d/2+rand.N(d)
	if len(names) > 1 {
		return lease.RunAll(r.ctx, s, job, names, func(ctx context.Context, _ []lease.Grant) error { return sleep(ctx, d) })
	}
	job.Name = names[0]
	return lease.Run(r.ctx, s, job, workFor(d))
}

func (r *busyRig) setLinksOf(node int, link memnet.Link) {
	for _, n := range r.nodes {
		r.setLink(n.ID(), r.nodes[node].ID(), link)
	}
}

// replicaStores returns the store of each replica: its node, or a client of that node.
func (r *busyRig) replicaStores(kind storeKind) (stores []lease.Store) {
	for i := range r.nodes {
		stores = append(stores, r.openStore(route{node: i, isClient: kind == clients}))
	}
	return stores
}
