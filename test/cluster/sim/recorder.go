package sim

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/cluster/oracle"
)

// soon is how long after the end of its ctx a call may return.
const soon = 500 * time.Millisecond

// recorder is a node or a client whose operations are written down.
type recorder struct {
	to      store
	world   *world
	process *process
}

// member is a recorder of a node, which lets jobs stop before it closes.
type member struct {
	recorder
	lease.Drainer
}

// call is an operation under way.
type call struct {
	oracle.Operation
	gone *atomic.Int64 // when its ctx ended; 0 while it has not
	stop func() bool
}

// Guarantee implements lease.Store.
func (r recorder) Guarantee() lease.Guarantee { return r.to.Guarantee() }

// Acquire implements lease.Store.
func (r recorder) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	o := r.begin(ctx, oracle.Acquire, name, owner)
	g, err := r.to.Acquire(ctx, name, owner, ttl)
	r.granted(&o, g, err)
	return g, err
}

// AcquireAll implements lease.MultiStore. For the oracle it is an acquire of each name.
func (r recorder) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	calls := make([]call, len(names))
	for i, name := range names {
		calls[i] = r.begin(ctx, oracle.Acquire, name, owner)
	}
	grants, err := r.to.AcquireAll(ctx, names, owner, ttl)
	held, refused := errors.AsType[*lease.HeldError](err)
	for i := range calls {
		switch {
		case err == nil:
			r.granted(&calls[i], grants[i], nil)
		case refused && held.Name != names[i]:
			r.end(&calls[i], lease.ErrUnavailable) // nothing is said of this name
		default:
			r.end(&calls[i], err)
		}
	}
	return grants, err
}

// AcquireWait implements lease.Waiter.
func (r recorder) AcquireWait(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	o := r.begin(ctx, oracle.Wait, name, owner)
	g, err := r.to.AcquireWait(ctx, name, owner, ttl)
	r.granted(&o, g, err)
	return g, err
}

// Renew implements lease.Store.
func (r recorder) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	o := r.begin(ctx, oracle.Renew, g.Name, g.Owner)
	o.Token, o.ValidFor = g.Token, ttl
	next, err := r.to.Renew(ctx, g, ttl)
	r.granted(&o, next, err)
	return next, err
}

// Release implements lease.Store.
func (r recorder) Release(ctx context.Context, g lease.Grant) error {
	o := r.begin(ctx, oracle.Release, g.Name, g.Owner)
	o.Token = g.Token
	r.world.release(g)
	err := r.to.Release(ctx, g)
	r.end(&o, err)
	return err
}

// Get implements lease.Inspector.
func (r recorder) Get(ctx context.Context, name string) (lease.Record, error) {
	o := r.begin(ctx, oracle.Get, name, "")
	got, err := r.to.Get(ctx, name)
	if errors.Is(err, lease.ErrNotFound) {
		r.end(&o, nil)
		return got, err
	}
	o.Owner, o.Token, o.Data = got.Owner, got.Token, string(got.Data)
	r.end(&o, err)
	return got, err
}

// Put implements lease.DataStore.
func (r recorder) Put(ctx context.Context, g lease.Grant, data []byte) error {
	o := r.begin(ctx, oracle.Put, g.Name, g.Owner)
	o.Token, o.Data = g.Token, string(data)
	err := r.to.Put(ctx, g, data)
	r.end(&o, err)
	return err
}

func (r recorder) begin(ctx context.Context, kind oracle.Kind, name, owner string) call {
	c := call{Operation: oracle.Operation{Name: r.process.inEra(name), Kind: kind, Owner: owner, Call: r.world.now()}, gone: new(atomic.Int64)}
	c.stop = context.AfterFunc(ctx, func() { c.gone.Store(int64(r.world.now())) })
	return c
}

// granted is end with what the holder may believe.
func (r recorder) granted(o *call, g lease.Grant, err error) {
	if err == nil {
		if !r.process.dead.Load() {
			r.world.tokens.grant(r.process.era, g.Token)
		}
		o.Token, o.ValidFor = g.Token, 0 // an answer that is late promises nothing
		if left := g.Remaining(); left > 0 {
			// By the holder's clock, which may be fast by its drift.
			o.ValidFor = r.world.now() - o.Call + lease.Shorter(left)
		}
	}
	r.end(o, err)
}

func (r recorder) end(o *call, err error) {
	o.Return = r.world.now()
	o.stop()
	if gone := time.Duration(o.gone.Load()); gone > 0 && o.Return > gone+soon && !r.process.dead.Load() {
		r.world.fault(fmt.Errorf("%v: it returned %v after its ctx had ended", o.Operation, o.Return-gone))
	}
	var held *lease.HeldError
	switch {
	case r.process.dead.Load(), errors.Is(err, lease.ErrUnknownOutcome):
		o.Result, o.Return = oracle.Unknown, oracle.Never
	case err == nil:
		o.Result = oracle.Succeeded
	case errors.As(err, &held):
		o.Result = oracle.Refused
		if o.Kind == oracle.Acquire {
			o.HolderOwner, o.HolderToken = held.Owner, held.Token
		}
	case errors.Is(err, lease.ErrLost):
		o.Result = oracle.Refused
	case errors.Is(err, lease.ErrUnavailable), errors.Is(err, lease.ErrClosed):
		o.Result = oracle.NotExecuted
	default:
		r.world.fault(fmt.Errorf("%v: an error of no known kind: %w", o.Operation, err))
		return
	}
	if o.Result == oracle.Unknown && o.Kind == oracle.Get {
		return // a read that nobody heard
	}
	r.world.did(o.Operation)
}
