// Package monitor collects what a node shows to people: the events and leases of the status page,
// and the metrics. No decision about a lease rests on it.
package monitor

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/dispatch"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/history"
	"github.com/raftlease/raftlease/internal/lag"
	"github.com/raftlease/raftlease/internal/membership"
	"github.com/raftlease/raftlease/internal/raftstore"
	"github.com/raftlease/raftlease/internal/replica"
	"github.com/raftlease/raftlease/internal/state"
)

const (
	checkInterval = time.Second     // between two checks of the members
	missingLeast  = 2 * time.Second // of silence before a member counts as missing; at a start it has yet to respond
	missingTime   = 3 * time.Second // how long the leader's list of missing members stays valid
)

// Values of cluster.Status.State besides those of raft.
const (
	StateForming  = "forming" // the node knows of no cluster yet
	StateWaiting  = "waiting" // for a majority of the cluster that it belongs to
	StateStopping = "stopping"
)

// Node is the part of raftlease.Node that a Monitor reports on.
type Node interface {
	Status() cluster.Status
	Health() error
	Started() error
	Done() <-chan struct{}
	Err() error
}

// Config is what a Monitor needs from its node.
type Config struct {
	Node    Node
	Calls   *dispatch.Dispatcher
	Members *membership.Membership
	Store   *raftstore.Store
	Lag     *lag.Meter
	History *history.Log

	// View returns the state and the history at the same log index. It is called only after the node
	// has joined a cluster.
	View func() (*state.Snapshot, history.Past)
}

// Monitor observes one node, and implements web.Node. It is safe for concurrent use.
type Monitor struct {
	Node
	cfg  Config
	turn chan struct{} // held during a request for the leader's view

	mu        sync.Mutex
	term      uint64 // of the latest leader view, as is number
	number    uint64
	asked     time.Time                   // when that view was requested
	standings map[string]granter.Standing // leases with waiters, a handover or a silent holder, by name
	misses    []string                    // server IDs that do not respond to the leader
	missed    time.Time                   // when the leader reported them
	lost      map[string]time.Time        // since when each missing server has been silent
}

// New returns a Monitor. It records changes of leader and members only while Run runs.
func New(cfg Config) *Monitor {
	return &Monitor{Node: cfg.Node, cfg: cfg, turn: make(chan struct{}, 1), standings: map[string]granter.Standing{}, lost: map[string]time.Time{}}
}

// Run records changes of leader and missing members until ctx ends.
func (o *Monitor) Run(ctx context.Context, r *replica.Replica) {
	var leader, last string
	gone := time.Now()
	led := map[string]time.Time{} // until when each former leader was heard, by server ID
	for ctx.Err() == nil {
		change := r.Change()
		if id := r.Leader(); id != leader {
			e := history.Event{Kind: history.Leader, Was: o.cfg.Members.Server(last).Node, Term: r.Stats().Term}
			if id == "" {
				gone = time.Now()
				if heard := r.Stats().LastContact; last != o.cfg.Members.Self() && !heard.IsZero() {
					gone = heard
				}
				e.At = gone
			} else {
				e.Node = o.cfg.Members.Server(id).Node
				if leader == "" && last != "" {
					e.Gap = time.Since(gone)
				}
				last = id
			}
			if leader != "" {
				led[leader] = cmp.Or(e.At, time.Now())
			}
			leader = id
			o.cfg.History.Add(e)
		}
		o.checkMembers(led)
		select {
		case <-change:
		case <-time.After(clock.UntilTick(checkInterval)):
		case <-ctx.Done():
		}
	}
}

// checkMembers records which members are missing, and which have returned. Followers probe each other
// only every few seconds, so the end of its leadership dates the loss of a leader more exactly.
func (o *Monitor) checkMembers(led map[string]time.Time) {
	members, now := o.cfg.Members.Members(), time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	there := map[string]bool{}
	for _, m := range members {
		there[m.Disk] = true
		silent := o.cfg.Members.Silent(m.Disk)
		if silent == 0 && now.Sub(o.missed) < missingTime && slices.Contains(o.misses, m.Disk) && m.Disk != o.cfg.Members.Self() {
			silent = missingLeast + now.Sub(o.missed)
		}
		_, lost := o.lost[m.Disk]
		switch {
		case silent >= missingLeast && !lost:
			since := now.Add(-silent)
			if led[m.Disk].After(since) {
				since = led[m.Disk]
			}
			o.lost[m.Disk] = since
			o.cfg.History.Add(history.Event{Kind: history.Lost, At: since, Node: m.Node})
		case silent == 0 && lost:
			delete(o.lost, m.Disk)
			o.cfg.History.Add(history.Event{Kind: history.Back, Node: m.Node})
		}
	}
	removed := func(disk string, _ time.Time) bool { return !there[disk] }
	maps.DeleteFunc(o.lost, removed)
	maps.DeleteFunc(led, removed)
}

// Status implements web.Node. It marks members as silent exactly when the events do.
func (o *Monitor) Status() cluster.Status {
	s := o.Node.Status()
	o.mu.Lock()
	defer o.mu.Unlock()
	for i, m := range s.Members {
		if since, lost := o.lost[m.Server]; lost {
			s.Members[i].Silent = max(time.Since(since), time.Millisecond)
		} else if s.State != StateWaiting {
			s.Members[i].Silent = 0
		}
	}
	return s
}

// Since implements web.Node.
func (o *Monitor) Since(after uint64) ([]history.Event, <-chan struct{}, bool) {
	return o.cfg.History.Since(after)
}
