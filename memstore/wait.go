package memstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftlease/raftlease/internal/base/renewal"
	"github.com/raftlease/raftlease/lease"
)

// waiter is one queued AcquireWait.
type waiter struct {
	ctx      context.Context
	owner    string
	ttl      time.Duration
	sentAt   lease.Anchor
	queuedAt time.Duration // measured by Store.now

	granted bool          // guarded by Store.mu
	grant   lease.Grant   // set before ready is closed
	ready   chan struct{} // closed when granted
}

// AcquireWait blocks until the lease is granted or ctx ends. See [lease.Waiter]. If it returns an
// error, the lease was not granted, even when ctx ends just as the lease becomes free.
func (s *Store) AcquireWait(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	return renewal.AfterWait(ctx, ttl, s.Renew, func() (lease.Grant, error) { return s.waitInQueue(ctx, name, owner, ttl) })
}

func (s *Store) waitInQueue(ctx context.Context, name, owner string, ttl time.Duration) (lease.Grant, error) {
	if err := lease.CheckAcquire(name, owner, ttl, s.limits); err != nil {
		return lease.Grant{}, err
	}
	w := &waiter{ctx: ctx, owner: owner, ttl: ttl, sentAt: lease.AnchorOn(s.holderClock), ready: make(chan struct{})}
	if err := s.enqueue(w, name); err != nil {
		return lease.Grant{}, fmt.Errorf("wait for lease %q: %w", name, err)
	}
	var err error
	select {
	case <-w.ready:
		return w.grant, nil
	case <-ctx.Done():
		err = contextError(ctx)
	case <-s.done:
		err = lease.ErrClosed
	}
	if s.dequeue(w, name) {
		return w.grant, nil
	}
	return lease.Grant{}, fmt.Errorf("wait for lease %q: %w", name, err)
}

// enqueue grants the lease to w at once if it can, and otherwise queues w.
func (s *Store) enqueue(w *waiter, name string) error {
	now, err := s.beginCall(w.ctx)
	if err != nil {
		return err
	}
	defer s.endCall(now)
	w.queuedAt = now
	r := s.tryAcquire(name, w.owner, w.ttl, now)
	if r.owner == w.owner {
		w.deliverGrant(r, now)
		return nil
	}
	r.queue = append(r.queue, w)
	return nil
}

// dequeue removes w from the queue. It returns true if w was granted the lease first.
func (s *Store) dequeue(w *waiter, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.records[name]; r != nil && !w.granted {
		r.queue = slices.DeleteFunc(r.queue, func(o *waiter) bool { return o == w })
	}
	return w.granted
}

// grantToNextWaiter grants the free record r to the first waiter whose context has not ended. Other waiters of the
// same owner receive the same grant, extended by their TTLs.
func (s *Store) grantToNextWaiter(r *record, now time.Duration) {
	for r.owner == "" && len(r.queue) > 0 {
		w := r.queue[0]
		r.queue = r.queue[1:]
		if w.ctx.Err() == nil {
			s.grant(r, w.owner, w.ttl, now)
			w.deliverGrant(r, now)
		}
	}
	r.queue = slices.DeleteFunc(r.queue, func(w *waiter) bool {
		same := w.owner == r.owner && w.ctx.Err() == nil
		if same {
			s.extend(r, w.ttl, now)
			s.publish(lease.EventExtended, r, now)
			w.deliverGrant(r, now)
		}
		return same
	})
}

// deliverGrant gives w the grant of r. The queue time does not count against the TTL.
func (w *waiter) deliverGrant(r *record, now time.Duration) {
	w.granted = true
	w.grant = w.sentAt.Grant(r.name, r.owner, r.token, w.ttl, now-w.queuedAt)
	close(w.ready)
}
