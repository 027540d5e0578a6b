package sim

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/lease"
)

// startManyWatchers starts many watchers of all leases on one node. After an error, each resumes on another node.
func startManyWatchers(w *world, m *machine) func() {
	if m.process == nil {
		return noop
	}
	first := m.process // read it now, because a crash may replace m.process before the watchers run
	ctx, cancel := context.WithCancel(context.Background())
	for range 20 {
		at := w.randomProcess()
		if at == nil {
			continue
		}
		w.goroutines.Go(func() {
			seen := uint64(0)
			for _, p := range []*process{first, at} {
				seen = w.checkWatch(ctx, p.node(), seen)
			}
		})
	}
	return cancel
}

// checkWatch watches all leases from the index seen, checks the order of the events, and returns the last index
// that it saw.
func (w *world) checkWatch(ctx context.Context, node *raftlease.Node, seen uint64) uint64 {
	ctx, cancel := context.WithTimeout(ctx, maxRepairDelay)
	defer cancel()
	tokens := map[string]uint64{}
	err := node.Watch(ctx, "", seen, func(e lease.Event) error {
		r := e.Record
		if e.Index < seen {
			w.reportViolation(fmt.Errorf("watch at %s: index %d after %d", node.ID(), e.Index, seen))
		}
		if r.Token != 0 && r.Token < tokens[r.Name] {
			w.reportViolation(fmt.Errorf("G2: watch at %s: token %d of %q after %d", node.ID(), r.Token, r.Name, tokens[r.Name]))
		}
		seen, tokens[r.Name] = e.Index, max(tokens[r.Name], r.Token)
		return nil
	})
	if !errors.Is(err, lease.ErrUnavailable) && !errors.Is(err, lease.ErrClosed) {
		w.reportViolation(fmt.Errorf("watch at %s: unexpected kind of error: %w", node.ID(), err))
	}
	return seen
}
