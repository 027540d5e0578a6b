package leasetest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/memstore"
)

// hookAcquireAll returns hooks that replace AcquireAll with acquire and leave the other methods unchanged.
func hookAcquireAll(acquire func(s *memstore.Store, ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error)) func(*memstore.Store) hooks {
	return func(s *memstore.Store) hooks {
		return hooks{acquireAll: func(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
			return acquire(s, ctx, names, owner, ttl)
		}}
	}
}

var multiMutants = []mutant{
	{"acquires one after the other", "G1 several names are acquired together or not at all",
		hookAcquireAll(func(s *memstore.Store, ctx context.Context, names []string, owner string, ttl time.Duration) (got []lease.Grant, err error) {
			for _, name := range names {
				g, err := s.Acquire(ctx, name, owner, ttl)
				if err != nil {
					return nil, err // the bug: the leases acquired so far are not released
				}
				got = append(got, g)
			}
			return got, nil
		})},
	{"names the last holder", "G1 several names are acquired together or not at all",
		hookAcquireAll(func(s *memstore.Store, ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
			got, err := s.AcquireAll(ctx, names, owner, ttl)
			if errors.Is(err, lease.ErrHeld) {
				names = slices.Clone(names)
				slices.Reverse(names)
				return s.AcquireAll(ctx, names, owner, ttl)
			}
			return got, err
		})},
	{"returns grants in the order of names", "G1 several names are acquired together or not at all",
		hookAcquireAll(func(s *memstore.Store, ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
			return s.AcquireAll(ctx, slices.Sorted(slices.Values(names)), owner, ttl)
		})},
	{"gives new tokens for several names", "G6 acquiring several names is idempotent",
		hookAcquireAll(func(s *memstore.Store, ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
			for _, name := range names {
				if r, err := s.Get(ctx, name); err == nil && r.Owner == owner {
					s.Break(ctx, name)
				}
			}
			return s.AcquireAll(ctx, names, owner, ttl)
		})},
	{"checks and acquires several names in separate steps", "G1 owners of intersecting sets of names never overlap",
		hookAcquireAll(func(s *memstore.Store, ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
			for _, name := range names {
				if r, err := s.Get(ctx, name); err == nil && r.Owner != owner {
					return nil, &lease.HeldError{Name: name, Owner: r.Owner, Token: r.Token, Remaining: r.Remaining}
				}
			}
			time.Sleep(time.Millisecond)
			for _, name := range names {
				s.Break(ctx, name)
			}
			return s.AcquireAll(ctx, names, owner, ttl)
		})},
	{"takes a name twice", "G8 an acquire of several names with bad input names the fields",
		hookAcquireAll(func(s *memstore.Store, ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
			return s.AcquireAll(ctx, slices.Compact(slices.Sorted(slices.Values(names))), owner, ttl)
		})},
	{"lists nothing and grants to all", "G1 AcquireAny of three names admits at most three owners", func(s *memstore.Store) hooks {
		h := grantHeldLeases(s)
		h.list = func(context.Context, string) ([]lease.Record, error) { return nil, nil }
		return h
	}},
}
