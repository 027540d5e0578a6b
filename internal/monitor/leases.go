package monitor

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/history"
)

const (
	pictureLimit = time.Second             // timeout of a request for the leader's view
	pictureTime  = 1500 * time.Millisecond // how long a view is reused
)

// Look implements web.Node. Only one request to the leader is in flight, so that the views arrive
// in order. Without names, a recent view is reused.
func (o *Monitor) Look(ctx context.Context, names []string) (map[string]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, pictureLimit)
	defer cancel()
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
	r, err := o.cfg.Calls.Replica(ctx)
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
	if r.Leader() == o.cfg.Members.Self() {
		p.Missing = o.cfg.Members.Missing()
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
func (o *Monitor) Present() history.Present {
	if o.cfg.Calls.Formed() == nil {
		return history.Present{Past: o.cfg.History.Past(), Leases: func(func(history.Lease) bool) {}}
	}
	view, past := o.cfg.View()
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

// take stores the leader's view, and records what has changed since the last one.
func (o *Monitor) take(p granter.Picture) {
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
	o.cfg.History.Add(news...)
}

// stands stores the status of one lease, and returns its changes as events. o.mu is held.
func (o *Monitor) stands(s granter.Standing) (news []history.Event) {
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
