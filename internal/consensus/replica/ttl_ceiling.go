package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// TTLBound lets a leader raise the longest TTL that is stored in the cluster record. A replacement cluster waits that
// long for this cluster's grants to expire. The zero value is for a cluster without a cluster record.
type TTLBound struct {
	Exempt time.Duration // the leader may grant a TTL up to this value without calling Raise
	// Raise returns nil once the cluster record allows the leader of term to grant ttl.
	Raise func(ctx context.Context, term uint64, ttl time.Duration) error
}

// ttlCeiling is the longest TTL that the leader of one term may grant without calling TTLBound.Raise. It starts at the
// TTL of the longest live grant. It is safe for concurrent use.
type ttlCeiling struct {
	term uint64

	mu           sync.Mutex
	ttl          time.Duration
	pendingByTTL map[time.Duration]int // number of requests that may still grant or extend a lease, by TTL
}

// register records a pending request, and reports whether its TTL is above the ceiling.
func (c *ttlCeiling) register(ttl time.Duration) (uncovered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pendingByTTL[ttl]++
	return ttl > c.ttl
}

// unregister reverses register. A request with an unknown outcome may be applied at any time, so it stays registered
// for the rest of the term.
func (c *ttlCeiling) unregister(ttl time.Duration, outcome error) {
	if errors.Is(outcome, lease.ErrUnknownOutcome) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pendingByTTL[ttl]--
	if c.pendingByTTL[ttl] == 0 {
		delete(c.pendingByTTL, ttl)
	}
}

func (c *ttlCeiling) raise(ttl time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ttl = max(c.ttl, ttl)
}

// lower reduces the ceiling to the longest TTL in use. longest must return the longest TTL of the live grants. No TTL
// is missed: a request is unregistered only after its entry was applied, so it is either still pending or among the
// live grants.
func (c *ttlCeiling) lower(longest func() time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ttl = min(c.ttl, c.maxWithPendingTTLs(longest()))
}

// get returns a TTL that no live or pending grant exceeds.
func (c *ttlCeiling) get() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.maxWithPendingTTLs(c.ttl)
}

func (c *ttlCeiling) maxWithPendingTTLs(ttl time.Duration) time.Duration {
	for pending := range c.pendingByTTL {
		ttl = max(ttl, pending)
	}
	return ttl
}

// TTLCeiling returns an upper bound on the TTLs of all grants, except for TTLs up to TTLBound.Exempt. The bound holds
// until TTLBound.Raise is called again. If this server is not serving as the leader of term, leads is false and the
// bound may be too low.
func (r *Replica) TTLCeiling(term uint64) (ttl time.Duration, leads bool) {
	g, c := r.servingGranter(), r.ttlCeiling.Load()
	if c == nil {
		return 0, false
	}
	return c.get(), g != nil && g.Term() == term && c.term == term
}

// LowerTTLCeiling reduces TTLCeiling to the longest TTL in use. It reads every lease.
func (r *Replica) LowerTTLCeiling() {
	if c := r.ttlCeiling.Load(); c != nil && r.cfg.TTLBound.Raise != nil && r.Serves() && c.get() > r.cfg.TTLBound.Exempt {
		c.lower(r.cfg.Machine.LongestTTL)
	}
}

// FinalState returns the longest TTL of the live grants and the next token. After Close, these values are final if this
// server was the only voter. current is false if the state may lack acknowledged entries, which is the case unless this
// process has served as the leader in its latest known term.
func (r *Replica) FinalState() (longest time.Duration, next uint64, current bool) {
	c := r.ttlCeiling.Load()
	return r.cfg.Machine.LongestTTL(), r.cfg.Machine.NextToken(), c != nil && c.term == r.raft.CurrentTerm()
}
