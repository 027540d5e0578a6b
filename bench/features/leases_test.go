package features

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftlease/raftlease/lease"
)

var leaseFeatures = []feature{
	{"acquire-release", "other leases", from(100), allStores, func(t *target, size int) operation {
		t.hold("other/", size)
		return timed(t.acquireAndRelease)
	}},
	{"renew", "other leases", from(100), allStores, func(t *target, size int) operation {
		g := t.hold("other/", size)[0]
		return timed(func() { t.must(errorOf(t.store.Renew(t.ctx, g, time.Hour))) })
	}},
	{"get", "bytes", from(650), allStores, func(t *target, size int) operation {
		t.must(t.store.Put(t.ctx, t.acquire("key"), make([]byte, size)))
		return timed(func() { t.must(errorOf(t.store.Get(t.ctx, "key"))) })
	}},
	{"put", "bytes", from(650), allStores, func(t *target, size int) operation {
		g, data := t.acquire("key"), make([]byte, size)
		return timed(func() { data[0]++; t.must(t.store.Put(t.ctx, g, data)) })
	}},
	{"list", "leases", from(100), allStores, func(t *target, size int) operation {
		t.hold("key/", size)
		return timed(func() { t.must(errorOf(t.store.List(t.ctx, "key/"))) })
	}},
	{"history", "other grants", from(100), raftStores, func(t *target, size int) operation {
		t.leaveReleased(size)
		t.acquireAndRelease()
		return timed(func() { t.must(errorOf(t.store.(historyReader).History(t.ctx, "key", 0))) })
	}},
	{"run-all", "names", []int{2, 20, 64}, allStores, func(t *target, size int) operation {
		names := lease.Numbered(size)
		return timed(func() {
			t.must(lease.RunAll(t.ctx, t.store, lease.Job{Logger: quiet}, names, func(context.Context, []lease.Grant) error { return nil }))
		})
	}},
	{"singleton", "other leases", from(100), allStores, func(t *target, size int) operation {
		t.hold("other/", size)
		s := lease.NewSingleton(t.store)
		return timed(func() {
			t.must(errors.Join(errorOf(s.TryAcquire(t.ctx, "key", "owner", time.Hour)), errorOf(s.Renew(t.ctx, "key", "owner", time.Hour)), s.Release(t.ctx, "key", "owner")))
		})
	}},
	{"permit", "permits, 90 % held", from(10), allStores, func(t *target, size int) operation {
		t.hold("pool/slot/", size*9/10)
		return timed(func() {
			t.must(lease.Run(t.ctx, t.store, lease.Job{Name: "pool", Slots: size, Logger: quiet}, func(context.Context, lease.Grant) error { return nil }))
		})
	}},
	{"watched-lock", "watchers", from(4), raftStores, lockBesideWatchers("key")},
	{"unwatched-lock", "watchers of other names", from(4), raftStores, lockBesideWatchers("other")},
	{"watch-delay", "other leases", from(100), raftStores, func(t *target, size int) operation {
		t.hold("other/", size)
		events, count := make(chan struct{}, 1), 0
		t.watch("key/", func() { events <- struct{}{} })
		return timed(func() {
			count++
			t.must(errorOf(t.nodes[0].Acquire(t.ctx, fmt.Sprint("key/", count), "owner", time.Hour)))
			<-events
		})
	}},
}

type historyReader interface {
	History(ctx context.Context, name string, within time.Duration) ([]lease.Holding, error)
}

func (t *target) acquireAndRelease() { t.must(t.store.Release(t.ctx, t.acquire("key"))) }

func lockBesideWatchers(prefix string) func(*target, int) operation {
	return func(t *target, size int) operation {
		for range size {
			t.watch(prefix, func() {})
		}
		return timed(t.acquireAndRelease)
	}
}

// watch returns when a watch of prefix has begun. It calls changed for each later change.
func (t *target) watch(prefix string, changed func()) {
	synced, store := make(chan error, 2), t.store.(lease.Watcher)
	t.inBackground(func(ctx context.Context) {
		synced <- store.Watch(ctx, prefix, 0, func(e lease.Event) error {
			if e.Kind != lease.EventSynced {
				changed()
			} else if len(synced) == 0 {
				synced <- nil
			}
			return nil
		})
	})
	t.must(<-synced)
}
