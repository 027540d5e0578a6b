package compare

import (
	"context"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/lease"
)

// wallClock is the system's holder clock with an adjustable offset in its time of day.
type wallClock struct {
	mu     sync.Mutex
	offset time.Duration
}

// Now implements clock.Holder.
func (c *wallClock) Now() clock.Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := clock.System().Now()
	r.Wall += c.offset
	return r
}

func (c *wallClock) shift(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset += by
}

// clockedStore is a store for a process whose clock differs from the machine's. It recomputes each grant's deadline
// on that clock.
type clockedStore struct {
	lease.Store
	clock clock.Holder
}

// Acquire implements lease.Store.
func (s clockedStore) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	sent := lease.AnchorOn(s.clock)
	g, err := s.Store.Acquire(ctx, name, owner, ttl)
	return recomputeDeadline(sent, g, err)
}

// Renew implements lease.Store.
func (s clockedStore) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	sent := lease.AnchorOn(s.clock)
	g, err := s.Store.Renew(ctx, g, ttl)
	return recomputeDeadline(sent, g, err)
}

func recomputeDeadline(sent lease.Anchor, g lease.Grant, err error) (lease.Grant, error) {
	if err != nil {
		return lease.Grant{}, err
	}
	return sent.Grant(g.Name, g.Owner, g.Token, g.TTL, 0), nil
}
