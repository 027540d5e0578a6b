package raftlease

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/access"
	"github.com/raftlease/raftlease/internal/async"
	"github.com/raftlease/raftlease/internal/granter"
	"github.com/raftlease/raftlease/internal/replica"
	"github.com/raftlease/raftlease/lease"
)

// served is a Node as its services see it: everything that others ask for comes through here, and
// is held against the access rules.
type served struct{ *Node }

// Closing implements service.Node.
func (s served) Closing() <-chan struct{} { return s.ctx.Done() }

// Start implements service.Node.
func (s served) Start(t *async.Task, r granter.Request, done func(granter.Answer, error)) {
	if r.Verb == granter.List {
		s.startList(t, r, done)
		return
	}
	if r.Verb == granter.Acquire && r.Wait {
		done = s.rules.whileAllowed(t, r.Name, done) // before it is allowed: rules that change after that find it
	}
	names := []string{r.Name}
	if r.Verb == granter.AcquireAll {
		names = r.Names
	}
	for _, name := range names {
		if err := s.allowed(t.Context(), rightTo(r.Verb), name); err != nil {
			done(granter.Answer{}, err)
			return
		}
	}
	s.pass(t, r, done)
}

// startList answers with a page of what the caller may read.
func (s served) startList(t *async.Task, r granter.Request, done func(granter.Answer, error)) {
	t.Go(func(ctx context.Context) {
		done(s.rules.shown(ctx, r, func(r granter.Request) (granter.Answer, error) {
			return async.Wait(ctx, func(t *async.Task, done func(granter.Answer, error)) { s.pass(t, r, done) })
		}))
	})
}

// pass passes on what is allowed.
func (s served) pass(t *async.Task, r granter.Request, done func(granter.Answer, error)) {
	s.operate(t, r, replica.Remote, func(res replica.Result, err error) { done(res.Answer, err) })
}

// GetStale implements service.Node.
func (s served) GetStale(ctx context.Context, name string) (lease.Record, uint64, error) {
	if err := s.allowed(ctx, access.Read, name); err != nil {
		return lease.Record{}, 0, err
	}
	return s.Node.GetStale(ctx, name)
}

// PageStale implements service.Node.
func (s served) PageStale(ctx context.Context, prefix, after string) (granter.Answer, error) {
	if err := lease.CheckPrefix(prefix); err != nil {
		return granter.Answer{}, err
	}
	f, err := s.local(ctx)
	if err != nil {
		return granter.Answer{}, fmt.Errorf("list leases: %w", err)
	}
	view := f.state.Snapshot()
	list := granter.Request{Verb: granter.List, Name: prefix, After: after}
	return s.rules.shown(ctx, list, func(r granter.Request) (granter.Answer, error) { return granter.Page(view, r), ended(ctx) })
}

// History implements service.Node. Leases that the caller may not read are left out.
func (s served) History(ctx context.Context, name string, within time.Duration) ([]lease.Holding, error) {
	if name != "" {
		if err := s.allowed(ctx, access.Read, name); err != nil {
			return nil, err
		}
	}
	return s.history(ctx, name, within, func(name string) bool { return s.rules.allow(ctx, access.Read, name) })
}

// Watch implements service.Node. Changes of leases that the caller may not read are left out.
func (s served) Watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	return s.Node.Watch(ctx, prefix, after, func(e lease.Event) error {
		if e.Kind != lease.EventSynced && !s.rules.allow(ctx, access.Read, e.Record.Name) {
			return nil
		}
		return fn(e)
	})
}
