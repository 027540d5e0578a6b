package clientgo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/raftlease/raftlease/lease"
)

// longestGet bounds a read of a candidate, which client-go does not.
const longestGet = 10 * time.Second

// Store is the part of a lease store that a [Lock] uses. All raftlease stores implement it.
type Store interface {
	lease.Store
	lease.Inspector
}

// Lock implements [resourcelock.Interface] with a raftlease lease. Each elector needs its own Lock.
// It is safe for concurrent use. Applications call only [Lock.Grant]; the other methods are for
// client-go.
type Lock struct {
	store          Store
	name, identity string

	mu       sync.Mutex
	grant    lease.Grant // of this leadership; zero when there is none
	acquired metav1.Time
	leading  bool   // the elector was told that it has the lease, and has not said that it stopped
	failing  bool   // the last renewal failed
	lost     error  // why it is over; until the elector has stopped leading
	spent    uint64 // token of a grant that was given back: nobody leads with it again
}

var _ resourcelock.Interface = (*Lock)(nil)

// New returns a Lock on the named lease. identity is the lease's owner. It must be unique among all
// processes and must change when a process restarts, so include a random part.
func New(store Store, name, identity string) *Lock {
	return &Lock{store: store, name: name, identity: identity}
}

// Grant returns the leader's current grant, which includes the fencing token, or the zero Grant if
// this process does not hold the lease. Call Grant().Check() immediately before each action that
// requires leadership. It fails before the lease can expire at the store, even if the process was
// paused and the elector has not noticed yet.
func (l *Lock) Grant() lease.Grant {
	if g, lost := l.current(); lost == nil {
		return g
	}
	return lease.Grant{}
}

// Get implements [resourcelock.Interface]. The store, not the elector, decides whether the lease
// has expired: Get returns a NotFound error for a free lease, and reports a held lease as just
// renewed. LeaderTransitions is the fencing token, which increases with every new leader.
func (l *Lock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	// An elector that gives up reads once more before it ends the context of its work.
	patience := longestGet
	if g, _ := l.current(); g.Token != 0 {
		patience = min(g.TTL/5, g.Remaining()/2)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	r, err := l.store.Get(ctx, l.name)
	if errors.Is(err, lease.ErrNotFound) || err == nil && !r.Held() {
		return nil, nil, apierrors.NewNotFound(schema.GroupResource{Group: "raftlease", Resource: "leases"}, l.name)
	}
	if err != nil {
		return nil, nil, err
	}
	record := &resourcelock.LeaderElectionRecord{
		HolderIdentity: r.Owner, LeaseDurationSeconds: max(int(r.TTL/time.Second), 1), LeaderTransitions: int(r.Token),
		RenewTime: metav1.NewTime(time.Now().Add(r.Remaining - r.TTL)),
	}
	l.mu.Lock()
	if r.Token == l.grant.Token {
		record.AcquireTime = l.acquired
	}
	l.mu.Unlock()
	raw, err := json.Marshal(struct {
		*resourcelock.LeaderElectionRecord
		Seen time.Time // an elector takes a record that stays the same for one that is not renewed
	}{record, time.Now()})
	return record, raw, err
}

// Create implements [resourcelock.Interface]. It acquires the lease.
func (l *Lock) Create(ctx context.Context, r resourcelock.LeaderElectionRecord) error {
	return l.Update(ctx, r)
}

// Update implements [resourcelock.Interface]. It acquires or renews the lease, or releases it if
// r.HolderIdentity is empty.
func (l *Lock) Update(ctx context.Context, r resourcelock.LeaderElectionRecord) error {
	g, lost := l.current()
	if r.HolderIdentity == "" {
		return l.release(ctx, g)
	}
	if lost != nil {
		// Somebody else may have led since. An elector that got the lease again now would go
		// on as if nothing had been.
		return fmt.Errorf("%w; wait until this elector has stopped leading", lost)
	}
	ttl := time.Duration(r.LeaseDurationSeconds) * time.Second
	ctx, cancel := context.WithTimeout(ctx, ttl/5) // one call that hangs must not cost the lease
	defer cancel()
	var next lease.Grant
	var err error
	if g.Token != 0 {
		next, err = l.store.Renew(ctx, g, ttl)
	} else {
		next, err = l.store.Acquire(ctx, l.name, l.identity, ttl)
		r.AcquireTime = metav1.Now()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !errors.Is(ctx.Err(), context.Canceled) {
		l.failing = true // unless all that follows goes well
	}
	switch {
	case errors.Is(err, lease.ErrLost):
		l.lost = err
		return err
	case err != nil:
		return err
	case next.Token == l.spent:
		// The release may still be carried out, and would end this leadership without a word.
		return errors.Join(fmt.Errorf("token %d of lease %q was already released; retry to get a new token", next.Token, l.name), l.store.Release(ctx, next))
	}
	if g.Token == 0 {
		l.acquired = r.AcquireTime
	}
	l.grant = next
	// The elector counts from the answer, and the lease from before the request.
	if late := ttl - next.Remaining(); late > ttl/10 {
		return fmt.Errorf("the response for lease %q took %v, more than a tenth of LeaseDuration; retry", l.name, late)
	}
	l.leading, l.failing = true, false
	return nil
}

// current returns the grant and why it is over, if it is. A candidate forgets a grant that is over.
func (l *Lock) current() (lease.Grant, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.grant.Token != 0 && l.lost == nil {
		l.lost = l.grant.Check()
	}
	if l.lost != nil && !l.leading {
		l.grant, l.lost = lease.Grant{}, nil
	}
	return l.grant, l.lost
}

func (l *Lock) release(ctx context.Context, g lease.Grant) error {
	if g.Token == 0 {
		return nil
	}
	l.mu.Lock()
	l.grant, l.spent = lease.Grant{}, g.Token
	failing := l.failing
	l.mu.Unlock()
	if failing {
		// An elector that gives up releases first and ends the context of its work afterwards.
		return nil // the lease expires
	}
	return l.store.Release(ctx, g)
}

// RecordEvent implements [resourcelock.Interface]. The Lock uses it to learn that the elector has
// stopped leading. It records no Kubernetes event.
func (l *Lock) RecordEvent(event string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if event == "stopped leading" {
		l.leading = false
	}
}

// Identity implements [resourcelock.Interface]. It returns the identity passed to [New].
func (l *Lock) Identity() string { return l.identity }

// Describe implements [resourcelock.Interface]. It returns "raftlease/" followed by the lease name.
func (l *Lock) Describe() string { return "raftlease/" + l.name }
