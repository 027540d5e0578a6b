package gocronlease

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/raftlease/raftlease/lease"
)

// jobFunc is a function that runs under a lease.
type jobFunc = func(context.Context, lease.Grant) error

// validateSettings returns the validation errors in f, if there are any. Otherwise it calls run, which wraps a function
// of package lease, and returns the validation errors of that function. run gets a canceled context, so it checks its
// arguments but never acquires a lease.
func validateSettings(f lease.Faults, run func(context.Context) error) error {
	if err := f.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := run(ctx); errors.Is(err, lease.ErrInvalid) {
		return err
	}
	return nil
}

// runUnderLease runs f with a context that ends when ctx or leaseCtx does.
func runUnderLease(ctx, leaseCtx context.Context, g lease.Grant, f jobFunc) error {
	if leaseCtx.Err() != nil {
		return fmt.Errorf("run under lease %q: %w", g.Name, context.Cause(leaseCtx))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(leaseCtx, func() { cancel(context.Cause(leaseCtx)) })()
	return f(leaseContext{ctx, leaseCtx}, g)
}

// leaseContext is a job's context in which lease.Lock finds the lease around it, so that the lock ends with that lease.
type leaseContext struct {
	context.Context
	leaseCtx context.Context
}

var leasePackage = reflect.TypeFor[lease.Job]().PkgPath()

// Value takes the values of package lease from the lease's context, and all others from the job's. The job's context may
// have such a value too, but it belongs to a lease further out.
func (c leaseContext) Value(key any) any {
	if key != nil && reflect.TypeOf(key).PkgPath() == leasePackage {
		return c.leaseCtx.Value(key)
	}
	return c.Context.Value(key)
}
