//go:build unix

package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/oracle"
	"github.com/raftlease/raftlease/lease"
)

// load is a set of holders that compete for a few names through a client. They keep running, and keep relying on
// their grants, while the cluster is lost.
type load struct {
	cl     *client.Client
	maxTTL time.Duration // the longest TTL
	began  time.Time
	stop   chan struct{}
	work   sync.WaitGroup

	mu                 sync.Mutex
	lastNow            time.Duration // the value that now returned last
	holds              []oracle.Hold
	tokenOwners        map[uint64]string // the owner to which each token was granted
	lastAttemptedValue map[string]int    // by name, the number of the last value that a holder tried to write
	lastAckedValue     map[string]int    // by name, the number of the last acknowledged value
	violations         []error
}

func startLoad(cl *client.Client, seed uint64, ttl time.Duration) *load {
	l := &load{cl: cl, maxTTL: ttl, began: time.Now(), stop: make(chan struct{}), tokenOwners: map[uint64]string{}, lastAttemptedValue: map[string]int{}, lastAckedValue: map[string]int{}}
	for i := range 8 {
		rng := rand.New(rand.NewPCG(seed, uint64(100+i)))
		l.work.Go(func() {
			for n := 0; !l.stopped(); { // after a release, continue under a new owner name (rule 15)
				if l.runTenure(rng, fmt.Sprintf("job-%d", rng.IntN(4)), fmt.Sprintf("%d.%d", i, n)) {
					n++
				}
			}
		})
	}
	return l
}

// now returns the time since the load started. Its results strictly increase, so they order events even if no
// virtual time passes between them.
func (l *load) now() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastNow = max(l.lastNow+1, time.Since(l.began))
	return l.lastNow
}

func (l *load) stopped() bool {
	select {
	case <-l.stop:
		return true
	default:
		return false
	}
}

func (l *load) stopAndWait() {
	close(l.stop)
	l.work.Wait()
}

// runTenure acquires the name, renews and writes for a while, and then either releases the lease or simulates a crash.
// After a crash, the hold lasts until the grant expires. It returns true if the grant may have been released.
func (l *load) runTenure(rng *rand.Rand, name, owner string) (released bool) {
	ttl := time.Second + time.Duration(rng.Int64N(int64(l.maxTTL-time.Second))).Truncate(time.Millisecond)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	g, err := l.cl.AcquireWait(ctx, name, owner, ttl)
	if err != nil {
		time.Sleep(drillPollInterval)
		return true // the store may have released a grant for the abandoned wait
	}
	l.noteGrant(g)
	hold := oracle.Hold{Name: name, Owner: owner, Token: g.Token, From: l.now()}
	hold.To = hold.From
	workUntil := time.Now().Add(time.Duration(rng.Int64N(int64(ttl))))
	for nextRenewal := time.Now().Add(ttl / 3); ; time.Sleep(drillPollInterval) {
		now := l.now() // read before the check, because real time may pass between the two
		if g.Check() != nil {
			break
		}
		hold.To = now
		if time.Now().After(workUntil) {
			if rng.IntN(2) == 0 && !l.stopped() {
				l.release(g)
				released = true
				break
			}
			workUntil = workUntil.Add(time.Hour) // simulate a crash: stop renewing
			nextRenewal = workUntil
		}
		if time.Now().After(nextRenewal) {
			nextRenewal = time.Now().Add(ttl / 3)
			g = l.renew(g, ttl)
			l.put(g)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if hold.To > hold.From {
		l.holds = append(l.holds, hold)
	}
	return released
}

// noteGrant records a grant and checks G2: no token is granted twice, except to an owner that acquires again before
// the cluster has expired its grant.
func (l *load) noteGrant(g lease.Grant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if earlierOwner, twice := l.tokenOwners[g.Token]; twice && earlierOwner != g.Owner {
		l.violations = append(l.violations, fmt.Errorf("G2: token %d of %s was granted to %s before", g.Token, g.Owner, earlierOwner))
	}
	l.tokenOwners[g.Token] = g.Owner
}

// renew tries to renew g, and returns g itself on failure. It checks G3: no holder loses a lease before its
// deadline.
func (l *load) renew(g lease.Grant, ttl time.Duration) lease.Grant {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	next, err := l.cl.Renew(ctx, g, ttl)
	if err == nil {
		return next
	}
	if errors.Is(err, lease.ErrLost) && g.Check() == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.violations = append(l.violations, fmt.Errorf("G3: %s lost %s with token %d, %v before its deadline: %w", g.Owner, g.Name, g.Token, g.Remaining(), err))
	}
	return g
}

// put writes the next sequence number for g's name as the lease's data.
func (l *load) put(g lease.Grant) {
	l.mu.Lock()
	l.lastAttemptedValue[g.Name]++
	n := l.lastAttemptedValue[g.Name]
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if l.cl.Put(ctx, g, fmt.Append(nil, n)) == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.lastAckedValue[g.Name] = n
	}
}

func (l *load) release(g lease.Grant) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = l.cl.Release(ctx, g) // after an error, the grant expires
}

// acknowledgedValues returns the last acknowledged value of each name.
func (l *load) acknowledgedValues() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string]int{}
	maps.Copy(all, l.lastAckedValue)
	return all
}

func (l *load) grantCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.tokenOwners)
}
