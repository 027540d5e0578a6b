package guide

import (
	"context"
	"strings"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// tenantStore adds a prefix to every name. docs/reference/locks.md tells users to copy it.
type tenantStore struct {
	lease.CommonStore        // never a node, a client or lease.FullStore
	prefix            string // such as "acme/"
}

// Hold lets a closing node stop the holders.
func (s tenantStore) Hold() (context.Context, func()) {
	if d, ok := s.CommonStore.(lease.Drainer); ok {
		return d.Hold()
	}
	return context.Background(), func() {}
}

func (s tenantStore) in(g lease.Grant) lease.Grant {
	g.Name = s.prefix + g.Name
	return g
}

func (s tenantStore) out(g lease.Grant, err error) (lease.Grant, error) {
	g.Name = strings.TrimPrefix(g.Name, s.prefix)
	return g, err
}

func (s tenantStore) Acquire(
	ctx context.Context, name, owner string, ttl time.Duration,
) (lease.Grant, error) {
	return s.out(s.CommonStore.Acquire(ctx, s.prefix+name, owner, ttl))
}

func (s tenantStore) AcquireAll(
	ctx context.Context, names []string, owner string, ttl time.Duration,
) ([]lease.Grant, error) {
	var prefixed []string
	for _, name := range names {
		prefixed = append(prefixed, s.prefix+name)
	}
	grants, err := s.CommonStore.AcquireAll(ctx, prefixed, owner, ttl)
	for i := range grants {
		grants[i].Name = names[i]
	}
	return grants, err
}

func (s tenantStore) Renew(
	ctx context.Context, g lease.Grant, ttl time.Duration,
) (lease.Grant, error) {
	return s.out(s.CommonStore.Renew(ctx, s.in(g), ttl))
}

func (s tenantStore) Release(ctx context.Context, g lease.Grant) error {
	return s.CommonStore.Release(ctx, s.in(g))
}

func (s tenantStore) Put(ctx context.Context, g lease.Grant, data []byte) error {
	return s.CommonStore.Put(ctx, s.in(g), data)
}

func (s tenantStore) Get(ctx context.Context, name string) (lease.Record, error) {
	r, err := s.CommonStore.Get(ctx, s.prefix+name)
	r.Name = strings.TrimPrefix(r.Name, s.prefix)
	return r, err
}

func (s tenantStore) List(ctx context.Context, prefix string) ([]lease.Record, error) {
	records, err := s.CommonStore.List(ctx, s.prefix+prefix)
	for i, r := range records {
		records[i].Name = strings.TrimPrefix(r.Name, s.prefix)
	}
	return records, err
}
