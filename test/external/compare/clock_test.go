package compare

import (
	"context"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/lease"
)

// wallClock is the machine's holder clock with a wrong time of day.
type wallClock struct {
	mu  sync.Mutex
	off time.Duration
}

// Now implements clock.Holder.
func (c *wallClock) Now() clock.Reading {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := clock.System().Now()
	r.Wall += c.off
	return r
}

func (c *wallClock) step(by time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.off += by
}

// clocked is a store for a process with another clock than the machine's: it
// anchors each grant once more, on that one.
type clocked struct {
	lease.Store
	on clock.Holder
}

// Acquire implements lease.Store.
func (s clocked) Acquire(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	sent := lease.AnchorOn(s.on)
	g, err := s.Store.Acquire(ctx, name, owner, ttl)
	return anchored(sent, g, err)
}

// Renew implements lease.Store.
func (s clocked) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	sent := lease.AnchorOn(s.on)
	g, err := s.Store.Renew(ctx, g, ttl)
	return anchored(sent, g, err)
}

func anchored(sent lease.Anchor, g lease.Grant, err error) (lease.Grant, error) {
	if err != nil {
		return lease.Grant{}, err
	}
	return sent.Grant(g.Name, g.Owner, g.Token, g.TTL, 0), nil
}
