package lease

import (
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/raftlease/raftlease/internal/base/clock"
	"github.com/raftlease/raftlease/internal/base/wait"
)

// lateRenewalTimeout limits a renewal that starts after the known end of its lease. The store is still asked, because
// another process with the same owner may have extended the lease.
const lateRenewalTimeout = 500 * time.Millisecond

// knownGrants remembers the grants that a singleton has received. Its caller works until a call returns false, and a
// Raft store blocks while it has no majority. So a call must end with the lease, or two owners would work at once (G4).
type knownGrants struct {
	mu      sync.Mutex
	grants  map[singletonKey]Grant
	sweepAt int // the size at which grants that were left to expire are removed
}

func (k *knownGrants) get(key singletonKey) (Grant, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	g, ok := k.grants[key]
	return g, ok
}

// keyFor returns a key that shares no memory with name and owner, which the caller may reuse after its call. It takes
// the strings of a known grant, so that a renewal copies nothing.
func (k *knownGrants) keyFor(name, owner string) singletonKey {
	if g, _ := k.get(singletonKey{name, owner}); g.Name == name && g.Owner == owner {
		return singletonKey{g.Name, g.Owner}
	}
	return singletonKey{strings.Clone(name), strings.Clone(owner)}
}

// put remembers g, unless the same grant is known with a later deadline.
func (k *knownGrants) put(key singletonKey, g Grant) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.grants == nil {
		k.grants = map[singletonKey]Grant{}
	}
	if len(k.grants) >= k.sweepAt {
		maps.DeleteFunc(k.grants, func(_ singletonKey, old Grant) bool { return time.Since(old.Deadline()) > old.TTL })
		k.sweepAt = 2*len(k.grants) + 64
	}
	if old := k.grants[key]; old.Token != g.Token || old.Remaining() <= g.Remaining() {
		k.grants[key] = g
	}
}

// forget removes g, unless a concurrent call has replaced it.
func (k *knownGrants) forget(key singletonKey, g Grant) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.grants[key] == g {
		delete(k.grants, key)
	}
}

// limitAcquire returns the limit of an acquire that extends known. A caller that asks only as its lease ends starts a new
// period of work, and a healthy store could not respond in the time that is left. The caller must call stop.
func (k *knownGrants) limitAcquire(key singletonKey, known Grant) (_ context.Context, stop func()) {
	if known.Remaining() < min(known.TTL/10, lateRenewalTimeout) {
		return context.WithTimeout(context.Background(), lateRenewalTimeout)
	}
	return k.untilExpiry(key)
}

// untilExpiry returns a context that ends when the known grant does, including any concurrent extension. It has no
// deadline, because only the holder's clock can tell that time. The caller must call stop.
func (k *knownGrants) untilExpiry(key singletonKey) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var timer sync.WaitGroup
	timer.Go(func() {
		defer cancel()
		for {
			g, _ := k.get(key)
			left := g.Remaining()
			// No timer runs during a suspend, so the clock is read at least once a second.
			if left <= 0 || !wait.Sleep(ctx, min(clock.TimerDelay(left), time.Second)) {
				return
			}
		}
	})
	return ctx, func() {
		cancel()
		timer.Wait()
	}
}

// settle reports whether an acquire or a renewal with the result g and err leaves the caller holding the lease.
// extended is the grant that the call was to extend, or the zero Grant. Neither a refusal nor the end of that grant is
// an error, and a grant that expired before the response arrived counts as not held.
func (k *knownGrants) settle(ctx context.Context, key singletonKey, extended, g Grant, err error) (bool, error) {
	if err == nil {
		k.put(key, g)
		return g.Check() == nil, nil
	}
	latest, _ := k.get(key)
	expired := extended != Grant{} && latest.Remaining() <= 0 &&
		ctx.Err() == nil && !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrClosed)
	if expired || errors.Is(err, ErrHeld) || errors.Is(err, ErrLost) {
		k.forget(key, extended)
		return false, nil
	}
	return false, err
}
