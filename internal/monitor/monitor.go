package raftlease

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/raftlease/raftlease/cluster"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/history"
	"github.com/raftlease/raftlease/internal/replica"
	"github.com/raftlease/raftlease/internal/web"
)

const (
	rememberPause = time.Second             // between two looks at the members
	pictureLimit  = time.Second             // of one question to the leader
	pictureTime   = 1500 * time.Millisecond // for which a picture is new enough
	missingLeast  = 2 * time.Second         // of silence before a member is missing: at a start it has yet to be heard
	missingTime   = 3 * time.Second         // for which the leader's word about members counts
)

// Handler serves the status page at "/", with what it loads beside it, and for probes
// "/started" (Started), "/readyz" (Health) and "/livez". It changes nothing, and asks nobody who may look: names of
// all leases and owners are on it, whatever Config.Rules let clients see. To serve it elsewhere than at the root, use
// http.StripPrefix with a path that ends before a slash. Open pages do not block http.Server.Shutdown.
func (n *Node) Handler() http.Handler { return web.Handler(observed{n}) }

// Health returns nil while this node can serve: it knows a leader, or is one, and is up to
// date. Else it says why not. Kubernetes should restart or replace no replica for that
// (see Started); it is for monitoring, and for load balancers of a service that needs
// leases for every request.
func (n *Node) Health() error {
	s, problem := n.Status(), n.members.Problem(n.members.Self())
	switch lag := s.CommitIndex - min(s.AppliedIndex, s.CommitIndex); {
	case n.Err() != nil:
		return fmt.Errorf("node %q has stopped: %w", s.ID, n.Err())
	case n.jobs.drain.Err() != nil:
		return fmt.Errorf("node %q is closing", s.ID)
	case s.Waiting != "" && s.Cluster == "":
		return fmt.Errorf("node %q is in no cluster yet: %s", s.ID, s.Waiting)
	case s.Waiting != "" && s.Leader == "":
		return fmt.Errorf("node %q knows no leader: %s", s.ID, s.Waiting)
	case s.Waiting != "":
		return fmt.Errorf("node %q leads and waits: %s", s.ID, s.Waiting)
	case s.Leader == "":
		return fmt.Errorf("node %q knows no leader", s.ID)
	case s.Leader == s.ID && !n.replica.Serves():
		return fmt.Errorf("node %q leads and does not serve yet", s.ID)
	case problem != "":
		return fmt.Errorf("node %q cannot serve its jobs: %s", s.ID, problem)
	case lag > maxLag:
		return fmt.Errorf("node %q is %d log entries behind", s.ID, lag)
	}
	return nil
}

// maxLag is how many committed log entries a healthy node may have still to apply. They
// are applied in milliseconds.
const maxLag = 1000

// observer has what a node tells people about the leases besides the replicated state.
type observer struct {
	log  *history.Log
	turn chan struct{} // held while the leader is asked

	mu        sync.Mutex
	term      uint64 // of the latest picture, as are the next two
	number    uint64
	asked     time.Time                   // when the leader was asked last
	standings map[string]granter.Standing // by name, those that have something to tell
	misses    []string                    // disks that the leader does not hear,
	missed    time.Time                   // when it said so
	lost      map[string]time.Time        // by disk, since when a member is missing
}

func newObserver() *observer {
	return &observer{log: history.New(), turn: make(chan struct{}, 1), standings: map[string]granter.Standing{}, lost: map[string]time.Time{}}
}

// remember notes who leads and who is missing, until the node closes.
func (n *Node) remember(r *replica.Replica) {
	tick := time.NewTicker(rememberPause)
	defer tick.Stop()
	var leader, last string
	gone := time.Now()
	for n.ctx.Err() == nil {
		change := r.Change()
		if id := r.Leader(); id != leader {
			e := history.Event{Kind: history.Leader, Was: n.members.Server(last).Node, Term: r.Stats().Term}
			if id == "" {
				gone = time.Now()
				if heard := r.Stats().LastContact; last != n.members.Self() && !heard.IsZero() {
					gone = heard
				}
				e.At = gone
			} else {
				e.Node = n.members.Server(id).Node
				if leader == "" && last != "" {
					e.Gap = time.Since(gone)
				}
				last = id
			}
			leader = id
			n.observer.log.Add(e)
		}
		n.observer.look(n)
		select {
		case <-change:
		case <-tick.C:
		case <-n.ctx.Done():
		}
	}
}

// look notes which members are missing, and which are back.
func (o *observer) look(n *Node) {
	members, now := n.members.Members(), time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	there := map[string]bool{}
	for _, m := range members {
		there[m.Disk] = true
		silent := n.members.Silent(m.Disk)
		if silent == 0 && now.Sub(o.missed) < missingTime && slices.Contains(o.misses, m.Disk) && m.Disk != n.members.Self() {
			silent = missingLeast + now.Sub(o.missed)
		}
		_, lost := o.lost[m.Disk]
		switch {
		case silent >= missingLeast && !lost:
			o.lost[m.Disk] = now.Add(-silent)
			o.log.Add(history.Event{Kind: history.Lost, At: now.Add(-silent), Node: m.Node})
		case silent == 0 && lost:
			delete(o.lost, m.Disk)
			o.log.Add(history.Event{Kind: history.Back, Node: m.Node})
		}
	}
	maps.DeleteFunc(o.lost, func(disk string, _ time.Time) bool { return !there[disk] })
}

// take takes in what the leader says, and notes what is new in it.
func (o *observer) take(p granter.Picture) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.term, o.number, o.misses, o.missed = p.Term, p.Number, p.Missing, time.Now()
	var news []history.Event
	told := make(map[string]bool, len(p.Leases))
	for _, s := range p.Leases {
		told[s.Name] = true
		news = append(news, o.stands(s)...)
	}
	if p.Whole {
		for _, name := range slices.Sorted(maps.Keys(o.standings)) {
			if !told[name] {
				news = append(news, o.stands(granter.Standing{Name: name})...)
			}
		}
	}
	o.log.Add(news...)
}

// stands takes in what is known of one lease. o.mu is held.
func (o *observer) stands(s granter.Standing) (news []history.Event) {
	old := o.standings[s.Name]
	if !slices.Equal(old.Line, s.Line) {
		news = append(news, history.Event{Kind: history.Waits, Name: s.Name, Line: s.Line})
	}
	if old.WantedBy != s.WantedBy {
		news = append(news, history.Event{Kind: history.Wanted, Name: s.Name, Owner: s.WantedBy})
	}
	if old.Silent != s.Silent || s.Silent && old.Token != s.Token {
		kind := history.Heard
		if s.Silent {
			kind = history.Silent
		}
		news = append(news, history.Event{Kind: kind, Name: s.Name, TTL: s.Remaining})
	}
	if len(s.Line) == 0 && s.WantedBy == "" && !s.Silent {
		delete(o.standings, s.Name)
	} else {
		o.standings[s.Name] = s
	}
	return news
}

// observed is a Node as the status page sees it.
type observed struct{ *Node }

var _ web.Node = observed{}

// Status implements web.Node. Members are missing as the events say.
func (n observed) Status() cluster.Status {
	s := n.Node.Status()
	n.observer.mu.Lock()
	defer n.observer.mu.Unlock()
	for i, m := range s.Members {
		if since, lost := n.observer.lost[m.Server]; lost {
			s.Members[i].Silent = max(time.Since(since), time.Millisecond)
		} else if s.State != stateWaiting {
			s.Members[i].Silent = 0
		}
	}
	return s
}

// Since implements web.Node.
func (n observed) Since(after uint64) ([]history.Event, <-chan struct{}, bool) {
	return n.observer.log.Since(after)
}

// Look implements web.Node. The leader is asked by one caller at a time, so that what it
// says comes in order; and not at all when no names are given and it was asked just now.
func (n observed) Look(ctx context.Context, names []string) (map[string]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, pictureLimit)
	defer cancel()
	o := n.observer
	o.mu.Lock()
	lately := time.Since(o.asked) < pictureTime
	o.mu.Unlock()
	if len(names) == 0 && lately {
		return nil, nil
	}
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	r, err := n.part(ctx)
	if err != nil {
		return nil, err
	}
	o.mu.Lock()
	term, number := o.term, o.number
	o.asked = time.Now()
	o.mu.Unlock()
	p, err := r.Picture(ctx, term, number, names)
	if err != nil {
		return nil, err
	}
	if r.Leader() == n.members.Self() {
		p.Missing = n.members.Missing()
	}
	o.take(p)
	left := make(map[string]time.Duration, len(names))
	for _, s := range p.Leases {
		if s.Token != 0 {
			left[s.Name] = s.Remaining
		}
	}
	return left, nil
}

// Present implements web.Node. While the node is in no cluster there are no leases.
func (n observed) Present() history.Present {
	o := n.observer
	select {
	case <-n.formed:
	default:
		return history.Present{Past: o.log.Past(), Leases: func(func(history.Lease) bool) {}}
	}
	n.machine.mu.RLock()
	view, past := n.machine.state.Snapshot(), o.log.Past()
	n.machine.mu.RUnlock()
	o.mu.Lock()
	standings := maps.Clone(o.standings)
	o.mu.Unlock()
	return history.Present{Past: past, Index: view.Index(), Leases: func(yield func(history.Lease) bool) {
		for l := range view.All("") {
			if l.Token == 0 {
				continue // it only keeps data
			}
			s := standings[l.Name]
			since, _ := past.Live.Of(l.Token)
			if !yield(history.Lease{
				Name: l.Name, Owner: l.Owner, Token: l.Token, TTL: l.TTL, Since: since,
				Line: s.Line, WantedBy: s.WantedBy, Silent: s.Silent && s.Token == l.Token, Remaining: s.Remaining,
			}) {
				return
			}
		}
	}}
}
