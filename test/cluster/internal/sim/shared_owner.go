package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// longTTL is the longest TTL in a run. A holder that shares its owner name may request it while the others request
// short TTLs.
const longTTL = 30 * time.Second

// shareOwner makes several processes act as one owner, like services with identical configurations. The store gives all
// of them the same grant. They request either a free name or a name that is already held, and another owner waits for
// that name. Often leadership moves meanwhile, to a node that knows only what the log contains.
func shareOwner(w *world, _ *machine) func() {
	w.nameCounter++
	g := lease.Grant{Name: fmt.Sprintf("twins-%d", w.nameCounter), Owner: fmt.Sprintf("twin-%d", w.nameCounter)}
	if b := w.holdTrackers.pick(w.randomFloat()); b != nil && w.chance(0.3) {
		g = *b.grant.Load()
	}
	w.tracef("several processes act as %s, and request %q", g.Owner, g.Name)
	for range 2 + int(2*w.randomFloat()) {
		if p := w.randomProcess(); p != nil {
			h := w.newHolder(p, g.Owner)
			w.goroutines.Go(func() { h.shareGrant(g) })
		}
	}
	p, transfers := w.randomProcess(), w.coinFlip()
	if p == nil {
		return noop
	}
	h := w.newHolder(p, g.Owner+".rival")
	if transfers {
		w.requestedTransfers++
	}
	w.goroutines.Go(func() {
		h.sleep(h.randomDuration(0, 5*time.Second))
		if transfers {
			ctx, cancel := context.WithTimeout(p.ctx, 5*time.Second)
			_, _ = p.node().Transfer(ctx, "")
			cancel()
		}
		ctx, cancel := context.WithTimeout(p.ctx, longTTL)
		defer cancel()
		if g, err := h.store().AcquireWait(ctx, g.Name, h.ownerName, time.Second); err == nil {
			defer h.endHold(h.trackHold(g))
			h.sleep(time.Second)
		}
	})
	return noop
}

// shareGrant acquires or renews the lease as the owner of g, and relies on each grant that it receives. The other
// holders of g do not know which TTL it requests. It never releases the grant, because they may be using it.
func (h *holder) shareGrant(g lease.Grant) {
	if !h.sleep(h.randomDuration(0, 5*time.Millisecond).Truncate(delayGranularity)) {
		return
	}
	ttl := append(ttls, longTTL)[h.rng.IntN(len(ttls)+1)]
	operation := h.rng.IntN(4)
	for range 1 + h.rng.IntN(4) {
		ctx, cancel := context.WithTimeout(h.process.ctx, h.randomDuration(10*time.Millisecond, 10*time.Second))
		var err error
		switch {
		case operation == 0 && g.Token > 0:
			g, err = h.store().Renew(ctx, g, ttl)
		case operation == 1:
			g, err = h.store().AcquireWait(ctx, g.Name, g.Owner, ttl)
		default:
			g, err = h.store().Acquire(ctx, g.Name, g.Owner, ttl)
		}
		cancel()
		if err != nil || h.world.mayBeReleased(g) {
			return
		}
		tracker := h.trackHold(g)
		defer h.endHold(tracker)
		operation, ttl = 0, max(time.Second, h.randomDuration(ttl*3/4, ttl).Truncate(time.Millisecond))
		if !h.sleep(h.randomDuration(0, ttl/2)) {
			return
		}
	}
	h.sleep(ttl)
}
