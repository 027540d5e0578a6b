package load

import (
	"context"
	"time"

	"github.com/raftlease/raftlease/lease"
)

// Holder holds one lease at a time in the system under load. It is not safe for concurrent use.
type Holder interface {
	// Acquire tries once. It is an error if another holder has the name.
	Acquire(ctx context.Context, name string) error
	// Renew extends the lease that was acquired last.
	Renew(ctx context.Context) error
	// Release releases the lease that was acquired last.
	Release(ctx context.Context) error
}

// NewHolder returns a Holder that gets its leases from s.
func NewHolder(s lease.Store, owner string, ttl time.Duration) Holder {
	return &holder{store: s, owner: owner, ttl: ttl}
}

type holder struct {
	store lease.Store
	owner string
	ttl   time.Duration
	grant lease.Grant
}

func (h *holder) Acquire(ctx context.Context, name string) (err error) {
	h.grant, err = h.store.Acquire(ctx, name, h.owner, h.ttl)
	return err
}

func (h *holder) Renew(ctx context.Context) error {
	g, err := h.store.Renew(ctx, h.grant, h.ttl)
	if err == nil {
		h.grant = g
	}
	return err
}

func (h *holder) Release(ctx context.Context) error { return h.store.Release(ctx, h.grant) }
