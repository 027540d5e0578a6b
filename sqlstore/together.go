package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// errChanged ends a transaction in which one of the names is no longer as it was seen.
var errChanged = errors.New("the record has changed")

// AcquireAll implements lease.MultiStore, by one transaction. A refusal locks nothing.
func (s *Store) AcquireAll(ctx context.Context, names []string, owner string, ttl time.Duration) ([]lease.Grant, error) {
	if err := lease.CheckAcquireAll(names, owner, ttl, s.config.Limits); err != nil {
		return nil, err
	}
	c := &call{Store: s}
	for p := (pause{}); ; p.wait(ctx) {
		seen, err := c.seeAll(ctx, names, owner)
		var grants []lease.Grant
		if err == nil {
			grants, err = c.takeAll(ctx, names, seen, owner, ttl)
		}
		var held *lease.HeldError
		switch {
		case errors.As(err, &held):
			return nil, held
		case err != nil:
			return nil, fmt.Errorf("acquire leases %q: %w", names, err)
		case grants != nil:
			return grants, nil
		}
	}
}

// seeAll returns the last token of each name, or the refusal for the first that another
// owner has.
func (c *call) seeAll(ctx context.Context, names []string, owner string) (map[string]int64, error) {
	seen := map[string]int64{}
	fresh := false
	for _, name := range names {
		r, err := c.read(ctx, name)
		switch {
		case err != nil:
			return nil, err
		case r == nil:
			if err := c.create(ctx, name); err != nil {
				return nil, err
			}
			r = &record{}
		case r.live() && r.owner != owner:
			return nil, c.refuse(ctx, name, r)
		}
		seen[name] = r.token
		fresh = fresh || r.token == 0
	}
	if fresh {
		sleep(ctx, tick)
	}
	return seen, nil
}

// takeAll acquires all names in one transaction. It returns nothing when one has changed since
// it was seen. Everybody locks the records in the order of their names, so that no two wait
// for each other. A record that is locked for longer than its ttl, while the next one is waited
// for, is free again when the transaction ends, and its grant is over by the holder's clock.
func (c *call) takeAll(ctx context.Context, names []string, seen map[string]int64, owner string, ttl time.Duration) ([]lease.Grant, error) {
	var grants []lease.Grant
	err := c.retry(ctx, writes, func(ctx context.Context) error {
		anchor := lease.AnchorOn(c.config.Holder)
		grants = make([]lease.Grant, len(names))
		err := transaction(ctx, c.db, func(in session) error {
			for _, name := range slices.Sorted(slices.Values(names)) {
				token, done, err := c.tokenIn(ctx, in, c.text.acquire, []any{name, owner, seen[name], ttl.Milliseconds(), length(ttl)})
				if err != nil {
					return err
				}
				if !done {
					return errChanged
				}
				grants[slices.Index(names, name)] = anchor.Grant(name, owner, uint64(token), ttl, 0)
			}
			return nil
		})
		if errors.Is(err, errChanged) {
			grants, err = nil, nil
		}
		return err
	})
	return grants, err
}
