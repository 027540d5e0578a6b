package service

import (
	"context"
	"fmt"
	"hash/fnv"
	"sync/atomic"
	"time"

	"github.com/raftlease/raftlease/cluster"
)

// digestTime is how old a digest may be. Thousands of clients may wait for another one.
const digestTime = time.Second / 2

// digest stands for the addresses of the members: it differs when they do. Safe for concurrent use.
type digest struct {
	members func() []cluster.Member
	closing <-chan struct{}
	latest  atomic.Pointer[dated]
}

type dated struct {
	text string
	at   time.Time
}

// await returns the digest when it is no longer known, or when ctx or the node ends.
func (d *digest) await(ctx context.Context, known string) string {
	look := time.NewTicker(digestTime)
	defer look.Stop()
	for d.text() == known {
		select {
		case <-look.C:
		case <-ctx.Done():
			return known
		case <-d.closing:
			return known
		}
	}
	return d.text()
}

// text returns the digest. Several callers may make it anew at once, to no harm.
func (d *digest) text() string {
	now := time.Now()
	if l := d.latest.Load(); l != nil && now.Sub(l.at) < digestTime {
		return l.text
	}
	h := fnv.New64a()
	for _, m := range d.members() {
		fmt.Fprintln(h, m.Address)
	}
	l := &dated{fmt.Sprintf("%x", h.Sum64()), now}
	d.latest.Store(l)
	return l.text
}
