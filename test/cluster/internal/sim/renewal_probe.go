package sim

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// startRenewalProbe starts a holder in p that renews its own lease until end is called. w.mu is held.
func (w *world) startRenewalProbe(p *process) (end func()) {
	w.nameCounter++
	ctx, cancel := context.WithCancel(p.ctx)
	h := w.newHolder(p, fmt.Sprintf("beside-%d", w.nameCounter))
	w.goroutines.Go(func() { h.probeRenewals(ctx, h.ownerName) })
	return cancel
}

// maxRenewalLatency is how long a renewal may take if the network is healthy and the leader does not change. A
// renewal needs no disk.
const maxRenewalLatency = 1500 * time.Millisecond

// probeRenewals renews a lease with a constant TTL until ctx ends. In a run with a stable leader, it reports a
// violation if a renewal is slow, because other callers must not delay renewals.
func (h *holder) probeRenewals(ctx context.Context, name string) {
	w, ttl := h.world, 15*time.Second
	mustBePrompt := w.harmlessOnly && !slices.ContainsFunc(w.opts.Faults, func(k string) bool { return leaderChangingFaults[k] })
	g, err := h.store().AcquireWait(ctx, name, h.ownerName, ttl)
	if err != nil {
		return
	}
	tracker := h.trackHold(g)
	defer h.endHold(tracker)
	for ctx.Err() == nil && h.sleep(200*time.Millisecond) {
		node, began := h.process.node(), w.now()
		term := node.Status().Term
		next, err := h.store().Renew(ctx, g, ttl)
		took := w.now() - began
		// A leader that is waiting for its disk learns late that it has been replaced, so check the terms of all
		// nodes.
		if mustBePrompt && took > maxRenewalLatency && uint64(w.highestTerm()) == term && node.Status().Leader != "" {
			w.reportViolation(fmt.Errorf("a renewal of %q through %s took %v without a change of leader", name, h.process.name, took))
		}
		if err != nil {
			return
		}
		g = next
		if !tracker.noteRenewal(g) {
			return
		}
	}
}
