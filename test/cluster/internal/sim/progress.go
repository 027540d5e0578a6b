package sim

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/testkit/oracle"
	"github.com/raftlease/raftlease/lease"
)

// checkProgress checks that the repaired cluster grants every name, and that all nodes reach the same state. It
// returns the number of elections after the first.
func (w *world) checkProgress() (elections int) {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	if err := w.awaitAllReady(ctx); err != nil {
		w.reportViolation(fmt.Errorf("no progress after all faults were repaired: %w", err))
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, id := range w.machineIDs {
			if p := w.machines[id].process; p != nil {
				w.tracef("%s: %+v", p.name, p.node().Status())
			}
		}
		return 0
	}
	w.mu.Lock()
	p := w.machines[w.machineIDs[0]].process
	for _, id := range w.machineIDs {
		w.machines[id].process.cancel() // stops only the holders, not the node
	}
	w.mu.Unlock()
	for _, name := range w.leaseNames {
		ctx, cancel := context.WithTimeout(context.Background(), finalAcquireTimeout)
		g, err := recorder{p.node(), w, p}.AcquireWait(ctx, name, "last", time.Second)
		cancel()
		if err != nil {
			w.reportViolation(fmt.Errorf("no progress after all faults were repaired: %w", err))
			continue
		}
		w.recordHold(oracle.Hold{Name: p.nameInEra(g.Name), Owner: g.Owner, Token: g.Token, From: w.now(), To: w.now()})
	}
	ctx, cancel = context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()
	w.traceViolation(w.compareStates(ctx))
	w.traceViolation(w.awaitRecordCovers(ctx, p.node()))
	w.traceViolation(w.tokens.check())
	return int(p.node().Status().Term) - 1
}

// expectsStableLeader reports whether the leader has no reason to change in this run, except on request.
func (w *world) expectsStableLeader() bool {
	return w.harmlessOnly && !slices.Contains(w.opts.Faults, "slow flush") && !slices.Contains(w.opts.Faults, "old copy")
}

// highestTerm returns the highest term that any node knows. It takes w.mu.
func (w *world) highestTerm() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	term := uint64(0)
	for _, id := range w.machineIDs {
		if p := w.machines[id].process; p != nil {
			term = max(term, p.node().Status().Term)
		}
	}
	return int(term)
}

// compareStates waits until all nodes have applied the same entries, and compares their lease records.
func (w *world) compareStates(ctx context.Context) error {
	type nodeState struct {
		records []lease.Record
		index   uint64
	}
	for ; ; time.Sleep(50 * time.Millisecond) {
		var states []nodeState
		for _, id := range w.memberIDs() {
			w.mu.Lock()
			p := w.machines[id].process
			w.mu.Unlock()
			if p == nil {
				break
			}
			records, index, err := p.node().ListStale(context.Background(), "") // reads only local state
			if err != nil {
				return fmt.Errorf("node %s: %w", id, err)
			}
			states = append(states, nodeState{records, index})
		}
		same := len(states) == len(w.memberIDs())
		for _, s := range states {
			same = same && s.index == states[0].index
		}
		if same {
			for i, s := range states[1:] {
				if !reflect.DeepEqual(s.records, states[0].records) {
					return fmt.Errorf("at index %d node %s has %+v, node %s has %+v", s.index, w.memberIDs()[0], states[0].records, w.memberIDs()[i+1], s.records)
				}
			}
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("the nodes %v do not reach the same index: %+v", w.memberIDs(), states)
		}
	}
}

// awaitAllReady waits until every node of the cluster is ready.
func (w *world) awaitAllReady(ctx context.Context) error {
	if err := w.awaitMembershipSettled(ctx); err != nil {
		return err
	}
	for _, id := range w.memberIDs() {
		if err := w.awaitReady(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// awaitReady waits until the node with this ID is ready.
func (w *world) awaitReady(ctx context.Context, id string) error {
	for {
		w.mu.Lock()
		p, startErr := w.machines[id].process, w.startErr
		w.mu.Unlock()
		if p != nil {
			err := p.node().Ready(ctx)
			if err == nil {
				return nil
			}
			if ctx.Err() != nil {
				return fmt.Errorf("node %s is not ready: %w", id, err)
			}
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("node %s is not running: %w", id, errors.Join(startErr, context.Cause(ctx)))
		}
	}
}

// awaitMembershipSettled waits until no machine is leaving, and all nodes have the current list of founders.
func (w *world) awaitMembershipSettled(ctx context.Context) error {
	for {
		w.mu.Lock()
		at := slices.IndexFunc(w.machineIDs, func(id string) bool {
			return w.machines[id].leaving || w.machines[id] == w.machineWithOutdatedFounders()
		})
		id := ""
		if at >= 0 {
			id = w.machineIDs[at]
		}
		w.mu.Unlock()
		if id == "" {
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("member %s cannot be removed, or restarted with another list of founders: %w", id, context.Cause(ctx))
		}
	}
}

// keepsOneLeader reports whether the run has no election at all, not even a requested one.
func (w *world) keepsOneLeader() bool {
	return w.expectsStableLeader() && !slices.ContainsFunc(w.opts.Faults, func(k string) bool { return leaderChangingFaults[k] })
}
