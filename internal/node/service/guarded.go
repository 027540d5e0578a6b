package service

import (
	"context"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/internal/base/async"
	"github.com/raftlease/raftlease/internal/base/errchain"
	"github.com/raftlease/raftlease/internal/consensus/replica"
	"github.com/raftlease/raftlease/internal/leases/granter"
	"github.com/raftlease/raftlease/internal/node/access"
	"github.com/raftlease/raftlease/internal/node/dispatch"
	"github.com/raftlease/raftlease/lease"
)

// guardedBackend applies the access rules to a Backend. Every lease request of a client passes through it.
type guardedBackend struct{ Backend }

// start authorizes r and executes it at the leader, following the rules of package async.
func (s *guardedBackend) start(t *async.Task, r granter.Request, done func(granter.Response, error)) {
	if r.Verb == granter.List {
		s.startList(t, r, done)
		return
	}
	if err := r.CheckPermits(); err != nil {
		done(granter.Response{}, err)
		return
	}
	if r.Wait {
		done = s.Guard.CancelIfRevoked(t, r, done) // register before the access check, so that no change of the rules is missed
	}
	if err := s.Guard.CheckRequest(t.Context(), r); err != nil {
		done(granter.Response{}, err)
		return
	}
	s.startAuthorized(t, r, done)
}

// startList responds with a page of the leases that the caller may read.
func (s *guardedBackend) startList(t *async.Task, r granter.Request, done func(granter.Response, error)) {
	t.Go(func(ctx context.Context) {
		done(s.Guard.ReadablePage(ctx, r, func(r granter.Request) (granter.Response, error) {
			return async.Wait(ctx, func(t *async.Task, done func(granter.Response, error)) { s.startAuthorized(t, r, done) })
		}))
	})
}

// startAuthorized executes a request that has been authorized.
func (s *guardedBackend) startAuthorized(t *async.Task, r granter.Request, done func(granter.Response, error)) {
	s.Calls.Start(t, r, replica.Remote, func(res replica.Result, err error) { done(res.Response, err) })
}

func (s *guardedBackend) getStale(ctx context.Context, name string) (lease.Record, uint64, error) {
	if err := s.Guard.Check(ctx, access.Read, name); err != nil {
		return lease.Record{}, 0, err
	}
	if err := s.Calls.CheckLocalRead(); err != nil {
		return lease.Record{}, 0, errchain.In(fmt.Sprintf("get lease %q", name), err)
	}
	return s.Node.GetStale(ctx, name)
}

// listStalePage returns one page of the leases that the caller may read, from this node's own state.
func (s *guardedBackend) listStalePage(ctx context.Context, prefix, after string) (granter.Response, error) {
	if err := lease.CheckPrefix(prefix); err != nil {
		return granter.Response{}, err
	}
	view, err := s.State(ctx)
	if err == nil {
		err = s.Calls.CheckLocalRead()
	}
	if err != nil {
		return granter.Response{}, fmt.Errorf("list leases: %w", err)
	}
	list := granter.Request{Verb: granter.List, Name: prefix, After: after}
	return s.Guard.ReadablePage(ctx, list, func(r granter.Request) (granter.Response, error) {
		return granter.Page(view, r), dispatch.ContextError(ctx)
	})
}

// history returns past and live grants, except for those of leases that the caller may not read.
func (s *guardedBackend) history(ctx context.Context, name string, within time.Duration) ([]lease.Holding, error) {
	if name != "" {
		if err := s.Guard.Check(ctx, access.Read, name); err != nil {
			return nil, err
		}
	}
	return s.History(ctx, name, within, func(name string) bool { return s.Guard.Allows(ctx, access.Read, name) })
}

// watch passes events to fn, except for those of leases that the caller may not read.
func (s *guardedBackend) watch(ctx context.Context, prefix string, after uint64, fn func(lease.Event) error) error {
	return s.Node.Watch(ctx, prefix, after, func(e lease.Event) error {
		if e.Kind != lease.EventSynced && !s.Guard.Allows(ctx, access.Read, e.Record.Name) {
			return nil
		}
		return fn(e)
	})
}
