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

// membersDigest computes a hash of the members' addresses, so that clients can detect a change of the members. It is
// safe for concurrent use.
type membersDigest struct {
	members func() []cluster.Member
	closing <-chan struct{}
	latest  atomic.Pointer[cachedDigest]
}

type cachedDigest struct {
	text       string
	computedAt time.Time
}

// awaitChange returns the digest once it differs from known. It returns known if ctx ends or the node closes first.
func (d *membersDigest) awaitChange(ctx context.Context, known string) string {
	ticker := time.NewTicker(digestMaxAge)
	defer ticker.Stop()
	for d.current() == known {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return known
		case <-d.closing:
			return known
		}
	}
	return d.current()
}

// current returns the digest. Concurrent callers may each recompute it, which is harmless.
func (d *membersDigest) current() string {
	now := time.Now()
	if l := d.latest.Load(); l != nil && now.Sub(l.computedAt) < digestMaxAge {
		return l.text
	}
	h := fnv.New64a()
	for _, m := range d.members() {
		fmt.Fprintln(h, m.Address)
	}
	l := &cachedDigest{fmt.Sprintf("%x", h.Sum64()), now}
	d.latest.Store(l)
	return l.text
}
