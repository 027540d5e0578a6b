package lease

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// RunAll is like [Run], but holds all the named leases while f runs. The store must be a
// [MultiStore]. The settings in job apply to each lease; its Name, Owner and Slots must be unset.
//
// RunAll acquires all leases atomically and holds none while it waits, so two calls cannot
// deadlock. It does not join the leases' wait queues, so it can starve if one of them always has a
// holder or a waiter. [Job.MaxWait] limits the wait.
//
// f receives one grant per name, in the order of names. Each grant covers only its own lease: call
// [Grant.Check] on, and send the token of, the grant that protects the resource being changed. The
// context of f is canceled when any of the leases is lost or handed over, and [context.Cause]
// identifies the lease. After f returns, the leases are released in reverse order.
func RunAll(ctx context.Context, store Store, job Job, names []string, f func(context.Context, []Grant) error) error {
	if f == nil {
		panic("lease: RunAll: the function is nil")
	}
	if err := validateAll(store, job, names); err != nil {
		return fmt.Errorf("run under leases %q: %w", names, err)
	}
	all := &together{Store: store, names: names}
	job.Name = names[0]
	r, err := newRunner(all, job, func(context.Context, Grant) error { return nil })
	if err != nil {
		return err
	}
	defer r.close()
	drain := context.Background()
	if !job.Disabled {
		var release func()
		drain, release = register(store)
		defer release()
		if _, err := r.acquire(ctx, drain); err != nil {
			return err
		}
	}
	var held []Grant
	work := r.attempts(func(ctx context.Context, _ Grant) error { return f(ctx, held) })
	// Each lease has a tenure of its own, within that of the name before.
	var under func(ctx context.Context, i int) error
	under = func(ctx context.Context, i int) error {
		one := *r
		one.store, one.job.Name = store, names[i]
		one.f = func(ctx context.Context, g Grant) error {
			if held = append(held, g); len(held) == len(names) {
				return work(ctx, held[0])
			}
			return under(ctx, i+1)
		}
		if one.job.Disabled {
			return one.runFree(ctx).err
		}
		return one.runJob(ctx, all.grants[i].WithMargin(one.job.Margin), drain).err
	}
	return under(ctx, 0)
}

func validateAll(store Store, job Job, names []string) error {
	var f Faults
	f.Names(names)
	if job.Name != "" {
		f.Add("Name", job.Name, "an empty string, because RunAll takes the names as an argument")
	}
	if job.Owner != "" {
		f.Add("Owner", job.Owner, "an empty string, because RunAll generates its own owner")
	}
	if job.Slots != 0 {
		f.Add("Slots", job.Slots, "0, because RunAll does not support slots")
	}
	if _, ok := store.(MultiStore); !ok && !job.Disabled {
		f.Add("store", fmt.Sprintf("a %T", store), "a store that implements lease.MultiStore")
	}
	return f.Err()
}

// together is a store on which an acquire of any name is one of all names, and a release one of
// all grants.
type together struct {
	Store
	names  []string
	grants []Grant // of the last acquire
	taken  string  // the name for which an acquire was refused last

	hint chan struct{} // gets a value when that may have become free,
	stop func()        // until this is called; nil while nobody wants to know
}

// Acquire implements Store. The grant of the first name stands for all.
func (t *together) Acquire(ctx context.Context, _, owner string, ttl time.Duration) (Grant, error) {
	grants, err := t.Store.(MultiStore).AcquireAll(ctx, t.names, owner, ttl)
	var held *HeldError
	if errors.As(err, &held) && held.Name != t.taken {
		if t.taken = held.Name; t.stop != nil {
			t.stop()
			t.listen()
		}
	}
	if err != nil {
		return Grant{}, err
	}
	t.grants = grants
	return grants[0], nil
}

// Release implements Store.
func (t *together) Release(ctx context.Context, _ Grant) error {
	for _, g := range t.grants {
		if err := t.Store.Release(ctx, g); err != nil {
			return err
		}
	}
	return nil
}

// Released implements Notifier. Only the name that is in the way matters: the others may as well
// be free.
func (t *together) Released(string) (<-chan struct{}, func()) {
	t.hint = make(chan struct{}, 1)
	t.listen()
	return t.hint, func() {
		t.stop()
		t.stop = nil
	}
}

func (t *together) listen() { t.stop = released(t.Store, t.hint, t.taken, t.taken) }

// Hold implements Drainer.
func (t *together) Hold() (context.Context, func()) { return register(t.Store) }
