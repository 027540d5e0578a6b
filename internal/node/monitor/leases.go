package monitor

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/leases/history"
)

const (
	viewTimeout = time.Second             // timeout of a request for the leader's view
	viewMaxAge  = 1500 * time.Millisecond // how long a view is reused
)

// QueryLeader implements web.Node. It fetches the leader's view of the leases, and returns the remaining time of each
// lease in names. Only one request is in flight at a time, so that the views arrive in order. If names is empty and the
// last view is recent, no request is sent.
func (o *Monitor) QueryLeader(ctx context.Context, names []string) (map[string]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	o.mu.Lock()
	isRecent := time.Since(o.viewRequestedAt) < viewMaxAge
	o.mu.Unlock()
	if len(names) == 0 && isRecent {
		return nil, nil
	}
	select {
	case o.viewRequestSlot <- struct{}{}:
		defer func() { <-o.viewRequestSlot }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	r, err := o.cfg.Calls.AwaitReplica(ctx)
	if err != nil {
		return nil, err
	}
	o.mu.Lock()
	term, number := o.viewTerm, o.viewSequence
	o.viewRequestedAt = time.Now()
	o.mu.Unlock()
	p, err := r.LeaderView(ctx, term, number, names)
	if err != nil {
		return nil, err
	}
	if r.Leader() == o.cfg.Members.ServerID() {
		p.Unresponsive = o.cfg.Members.SilentMembers()
	}
	o.storeView(p)
	remaining := make(map[string]time.Duration, len(names))
	for _, s := range p.Leases {
		if s.Token != 0 {
			remaining[s.Name] = s.Remaining
		}
	}
	return remaining, nil
}

// Waiters implements web.Node.
func (o *Monitor) Waiters(ctx context.Context, name string) (owners []string, err error) {
	response, err := o.cfg.Calls.Do(ctx, granter.Request{Verb: granter.Waiters, Name: name})
	for _, w := range response.Waiting {
		owners = append(owners, w.Owner)
	}
	return owners, err
}

// Present implements web.Node. It reports no leases before the node has joined a cluster.
func (o *Monitor) Present() history.CurrentState {
	if o.cfg.Calls.ReplicaIfJoined() == nil {
		return history.CurrentState{Snapshot: o.cfg.History.Snapshot(), Leases: func(func(history.Lease) bool) {}}
	}
	view, past := o.cfg.View()
	o.mu.Lock()
	statuses := maps.Clone(o.leaseStatuses)
	o.mu.Unlock()
	return history.CurrentState{Snapshot: past, Index: view.Index(), Leases: func(yield func(history.Lease) bool) {
		for l := range view.All("") {
			if l.Token == 0 {
				continue // the name has data but no grant
			}
			s := statuses[l.Name]
			since, _ := past.Live.Lookup(l.Token)
			if !yield(history.Lease{
				Name: l.Name, Owner: l.Owner, Token: l.Token, TTL: l.TTL, Since: since,
				Waiters: s.Waiters, WaiterCount: s.WaiterCount, HandoverTarget: s.WantedBy, Silent: s.Silent && s.Token == l.Token, Remaining: s.Remaining,
			}) {
				return
			}
		}
	}}
}

// storeView stores the leader's view, and records what has changed since the last one.
func (o *Monitor) storeView(p granter.LeaderView) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.viewTerm, o.viewSequence, o.reportedMissing, o.missingReportedAt = p.Term, p.Sequence, p.Unresponsive, time.Now()
	var events []history.Event
	reported := make(map[string]bool, len(p.Leases))
	for _, s := range p.Leases {
		reported[s.Name] = true
		events = append(events, o.updateStatus(s)...)
	}
	if p.Complete {
		for _, name := range slices.Sorted(maps.Keys(o.leaseStatuses)) {
			if !reported[name] {
				events = append(events, o.updateStatus(granter.LeaseStatus{Name: name})...)
			}
		}
	}
	o.cfg.History.Add(events...)
}

// updateStatus stores the status of one lease, and returns its changes as events. o.mu is held.
func (o *Monitor) updateStatus(s granter.LeaseStatus) (events []history.Event) {
	old := o.leaseStatuses[s.Name]
	if !slices.Equal(old.Waiters, s.Waiters) || old.WaiterCount != s.WaiterCount {
		events = append(events, history.Event{Kind: history.WaitersChanged, Name: s.Name, Waiters: s.Waiters, WaiterCount: s.WaiterCount})
	}
	if old.WantedBy != s.WantedBy {
		events = append(events, history.Event{Kind: history.HandoverChanged, Name: s.Name, Owner: s.WantedBy})
	}
	if old.Silent != s.Silent || (s.Silent && old.Token != s.Token) {
		kind := history.HolderResumed
		if s.Silent {
			kind = history.HolderSilent
		}
		events = append(events, history.Event{Kind: kind, Name: s.Name, TTL: s.Remaining})
	}
	if len(s.Waiters) == 0 && s.WantedBy == "" && !s.Silent {
		delete(o.leaseStatuses, s.Name)
	} else {
		o.leaseStatuses[s.Name] = s
	}
	return events
}
