package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/base/fastpath"
	"github.com/raftlease/raftlease/internal/base/leasename"
	"github.com/raftlease/raftlease/internal/testkit/oracle"
	"github.com/raftlease/raftlease/lease"
)

// semaphore is the one that all holders share.
var semaphore = leasename.Group{Semaphore: "pool", Permits: 2}

// jobRecorder is the recorder that lease.Run gets. Like the node or client within, it offers the leader's queue for permits and
// sets, which no other wrapper reaches, and lets jobs stop before a node closes.
type jobRecorder struct {
	recorder
	fastpath.Offer
}

// jobStore returns the jobRecorder of the process's current node or client. Its holders get the same one, and so share queues.
func (h *holder) jobStore() *jobRecorder {
	r := &jobRecorder{recorder: h.store()}
	r.Offer = fastpath.NewOffer(r, fastpath.GroupWaiter[lease.Grant](r.awaitGroup))
	shared, _ := h.process.jobStores.LoadOrStore(r.inner, r)
	return shared.(*jobRecorder)
}

// Hold implements lease.Drainer.
func (r *jobRecorder) Hold() (context.Context, func()) {
	if node, ok := r.inner.(lease.Drainer); ok {
		return node.Hold()
	}
	return context.Background(), func() {}
}

// awaitGroup is a fastpath.GroupWaiter. It records a separate wait for each name.
func (r recorder) awaitGroup(ctx context.Context, group leasename.Group, owner string, ttl time.Duration) ([]lease.Grant, error) {
	names := group.All()
	calls := make([]call, len(names))
	for i, name := range names {
		calls[i] = r.beginCall(ctx, oracle.Wait, name, owner)
	}
	await, _ := fastpath.For[fastpath.GroupWaiter[lease.Grant]](r.inner)
	grants, err := await(ctx, group, owner, ttl)
	for i, name := range names {
		switch at := slices.IndexFunc(grants, func(g lease.Grant) bool { return g.Name == name }); {
		case err != nil:
			r.endCall(&calls[i], err)
		case at < 0:
			r.endCall(&calls[i], lease.ErrUnknownOutcome) // an earlier attempt may have had this permit until it expired
		default:
			r.endWithGrant(&calls[i], grants[at], nil)
		}
	}
	switch {
	case err != nil:
	case group.Permits > 0:
		r.world.queuedPermits.Add(1)
	default:
		r.world.queuedSets.Add(1)
	}
	return grants, err
}

// holdGroup waits for a permit or a set in several calls, of which some time out. Its owner must not get two permits (rule 49).
func (h *holder) holdGroup(name string, ttl time.Duration) {
	group := semaphore
	if other := h.world.leaseNames[h.rng.IntN(len(h.world.leaseNames))]; h.rng.IntN(2) == 0 && other != name {
		group = leasename.Group{Names: []string{name, other}}
	}
	h.groupCount++
	owner := fmt.Sprint(h.ownerName, "/group", h.groupCount)
	var held []lease.Grant
	for range 1 + h.rng.IntN(3) {
		ctx, cancel := context.WithTimeout(h.process.ctx, h.randomDuration(time.Millisecond, 5*time.Second))
		if grants, err := h.store().awaitGroup(ctx, group, owner, ttl); err == nil {
			held = grants
		}
		cancel()
	}
	for _, g := range held {
		defer h.release(g)
		defer h.endHold(h.trackHold(g))
	}
	ctx, cancel := context.WithTimeout(h.process.ctx, time.Second)
	defer cancel()
	permits, _ := h.store().List(ctx, semaphore.Semaphore) // after an error there is nothing to check
	if own := slices.DeleteFunc(permits, func(r lease.Record) bool { return r.Owner != owner }); len(own) > 1 {
		h.world.reportViolation(fmt.Errorf("G6: %s has two permits: %+v", owner, own))
	}
}
