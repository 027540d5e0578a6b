// Package gocronlease runs the jobs of github.com/go-co-op/gocron/v2 on one replica at a time,
// using any [lease.Store].
//
// Call [NewLocker], and pass the result to gocron:
//
//	locker, err := gocronlease.NewLocker(store, gocronlease.LockerConfig{})
//	…
//	scheduler, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
//
// A [Locker] acquires a lease for each run of a job, so different runs can happen on different
// replicas. Alternatively, an [Elector] holds one lease continuously, and the replica that holds it
// runs all jobs. gocron does not use a Locker if it has an Elector.
//
// A tick is the moment at which one replica's scheduler starts a job. A slot is the scheduled time
// that the tick stands for, which is the same on all replicas. Package [lease] defines the other
// terms.
//
// # Guarantees
//
// On a [lease.Exclusive] store, no run starts while another replica's grant is still valid. A job
// may run longer than its TTL, because the lease is renewed until the job returns. With
// [LockerConfig.Slot], at most one run starts per slot, despite crashes and even if the job is
// shorter than the clock skew between replicas.
//
// # Limitations
//
// gocron does not stop a job that loses its lease. Wrap the job's work in [Locker.Do] or
// [Elector.Do] to get a context that is canceled on a loss, and a grant whose fencing token the
// protected resource can check.
//
// Without LockerConfig.Slot, a finished job leaves its lease free, so a replica whose clock is
// behind can run the same slot again. An Elector does not record slots either. If leadership
// changes between two replicas' ticks for the same slot, both or neither may run it.
package gocronlease

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftlease/raftlease/lease"
)

// work is what a job does under a lease.
type work = func(context.Context, lease.Grant) error

// validated returns f, or asks run, which stands for a call of package lease, whether
// its arguments are valid. It is given a context that has ended, with which no call
// gets as far as acquiring.
func validated(f lease.Faults, run func(context.Context) error) error {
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

// under runs f with a context that ends with ctx and with held, the context of
// the lease.
func under(ctx, held context.Context, g lease.Grant, f work) error {
	if held.Err() != nil {
		return fmt.Errorf("run under lease %q: %w", g.Name, context.Cause(held))
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(held, func() { cancel(context.Cause(held)) })()
	return f(ctx, g)
}
