package service

import (
	"context"
	"fmt"
	"hash/fnv"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// digestMaxAge is how long a digest is cached. Thousands of clients may be polling it.
const digestMaxAge = time.Second / 2

// longestElection is how long a node may know no leader before that counts as an outage.
const longestElection = 2 * time.Second

// membersDigest computes a hash of the members' addresses, so that clients can detect a change of the members. It is
// safe for concurrent use.
type membersDigest struct {
	status  func() cluster.Status
	closing <-chan struct{}
	latest  atomic.Pointer[cachedDigest]
}

type cachedDigest struct {
	text       string
	hasLeader  bool
	computedAt time.Time
}

// awaitChange returns the digest once it differs from known. It returns known if ctx ends or the node closes first, and also
// when an outage ends: a client whose callers all wait for held leases gets no other response from which it could learn that.
func (d *membersDigest) awaitChange(ctx context.Context, known string) string {
	ticker := time.NewTicker(digestMaxAge)
	defer ticker.Stop()
	var leaderSeen time.Time
	for inOutage := false; ; {
		current := d.current()
		if current.text != known || (inOutage && current.hasLeader) {
			return current.text
		}
		if current.hasLeader {
			leaderSeen = time.Now()
		}
		inOutage = time.Since(leaderSeen) > longestElection
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return known
		case <-d.closing:
			return known
		}
	}
}

// current returns the digest. Concurrent callers may each recompute it, which is harmless.
func (d *membersDigest) current() *cachedDigest {
	now := time.Now()
	if l := d.latest.Load(); l != nil && now.Sub(l.computedAt) < digestMaxAge {
		return l
	}
	h, status := fnv.New64a(), d.status()
	for _, m := range status.Members {
		fmt.Fprintln(h, m.Address)
	}
	l := &cachedDigest{fmt.Sprintf("%x", h.Sum64()), status.Leader != "", now}
	d.latest.Store(l)
	return l
}
