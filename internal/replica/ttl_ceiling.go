package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// TTLBound connects a leader to the longest TTL in the cluster record, which determines how long a replacement cluster
// waits for the grants of this one. The zero value is for a cluster without a record.
type TTLBound struct {
	Exempt time.Duration // a TTL up to this needs no call of Raise
	// Raise returns nil once the cluster record allows the leader of term to grant ttl.
	Raise func(ctx context.Context, term uint64, ttl time.Duration) error
}

// ttlCeiling is the longest TTL that the leader of one term may grant without calling TTLBound.Raise. It starts at the
// TTL of the longest live grant. It is safe for concurrent use.
type ttlCeiling struct {
	term uint64

	mu      sync.Mutex
	ttl     time.Duration
	pending map[time.Duration]int // number of requests that may still grant or extend a lease, by TTL
}

// register records a pending request, and reports whether its TTL is above the ceiling.
func (c *ttlCeiling) register(ttl time.Duration) (uncovered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending[ttl]++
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
	c.pending[ttl]--
	if c.pending[ttl] == 0 {
		delete(c.pending, ttl)
	}
}

func (c *ttlCeiling) raise(ttl time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ttl = max(c.ttl, ttl)
}

// lower reduces the ceiling to the longest TTL in use. A request is unregistered only after its entry was applied, so
// it is either pending or visible to longest.
func (c *ttlCeiling) lower(longest func() time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ttl = min(c.ttl, c.withPending(longest()))
}

// get returns a TTL that no live or pending grant exceeds.
func (c *ttlCeiling) get() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.withPending(c.ttl)
}

func (c *ttlCeiling) withPending(ttl time.Duration) time.Duration {
	for pending := range c.pending {
		ttl = max(ttl, pending)
	}
	return ttl
}

// TTLCeiling returns a TTL that no grant exceeds, except for those up to TTLBound.Exempt, until TTLBound.Raise is
// called again. Unless this server serves as the leader of term, leads is false and the TTL may be too short.
func (r *Replica) TTLCeiling(term uint64) (ttl time.Duration, leads bool) {
	g, c := r.servingGranter(), r.ceiling.Load()
	if c == nil {
		return 0, false
	}
	return c.get(), g != nil && g.Term() == term && c.term == term
}

// LowerTTLCeiling reduces TTLCeiling to the longest TTL in use. It reads every lease.
func (r *Replica) LowerTTLCeiling() {
	if c := r.ceiling.Load(); c != nil && r.cfg.TTLBound.Raise != nil && r.Serves() && c.get() > r.cfg.TTLBound.Exempt {
		c.lower(r.cfg.Machine.LongestTTL)
	}
}

// FinalState returns the longest TTL of the live grants and the next token. After Close they are final if this server
// was the only voter. current is false if the state may lack acknowledged entries, because this process has not served
// as the leader of the last term that it knows.
func (r *Replica) FinalState() (longest time.Duration, next uint64, current bool) {
	c := r.ceiling.Load()
	return r.cfg.Machine.LongestTTL(), r.cfg.Machine.NextToken(), c != nil && c.term == r.raft.CurrentTerm()
}
