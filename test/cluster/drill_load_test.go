package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/test/cluster/oracle"
)

// load are holders who fight for a few names through a client, also while there is no
// cluster. What they believe goes on when it is lost.
type load struct {
	cl    *client.Client
	ttl   time.Duration // the longest
	began time.Time
	stop  chan struct{}
	work  sync.WaitGroup

	mu     sync.Mutex
	latest time.Duration // that now returned
	holds  []oracle.Hold
	tokens map[uint64]string // whose each was
	last   map[string]int    // by name, the number of the last value that somebody tried to keep
	kept   map[string]int    // the same, acknowledged
	wrong  []error
}

func startLoad(cl *client.Client, seed uint64, ttl time.Duration) *load {
	l := &load{cl: cl, ttl: ttl, began: time.Now(), stop: make(chan struct{}), tokens: map[uint64]string{}, last: map[string]int{}, kept: map[string]int{}}
	for i := range 8 {
		rng := rand.New(rand.NewPCG(seed, uint64(100+i)))
		l.work.Go(func() {
			for n := 0; !l.over(); { // who has released something goes on as somebody else (rule 15)
				if l.tenure(rng, fmt.Sprintf("job-%d", rng.IntN(4)), fmt.Sprintf("%d.%d", i, n)) {
					n++
				}
			}
		})
	}
	return l
}

// now tells what came first also where no virtual time passes between.
func (l *load) now() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest = max(l.latest+1, time.Since(l.began))
	return l.latest
}

func (l *load) over() bool {
	select {
	case <-l.stop:
		return true
	default:
		return false
	}
}

func (l *load) end() {
	close(l.stop)
	l.work.Wait()
}

// tenure is one of an owner: it acquires the name, renews and writes for a while, and
// releases it or dies. One that is dead may still have believed in its grant.
func (l *load) tenure(rng *rand.Rand, name, owner string) (released bool) {
	ttl := time.Second + time.Duration(rng.Int64N(int64(l.ttl-time.Second))).Truncate(time.Millisecond)
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	g, err := l.cl.AcquireWait(ctx, name, owner, ttl)
	if err != nil {
		time.Sleep(drillStep)
		return true // perhaps: a place in line is given back
	}
	l.granted(g)
	hold := oracle.Hold{Name: name, Owner: owner, Token: g.Token, From: l.now()}
	hold.To = hold.From
	alive := time.Now().Add(time.Duration(rng.Int64N(int64(ttl))))
	for next := time.Now().Add(ttl / 3); ; time.Sleep(drillStep) {
		now := l.now() // before the check: real time may pass between the two
		if g.Check() != nil {
			break
		}
		hold.To = now
		if time.Now().After(alive) {
			if rng.IntN(2) == 0 && !l.over() {
				l.release(g)
				released = true
				break
			}
			alive = alive.Add(time.Hour) // dead
			next = alive
		}
		if time.Now().After(next) {
			next = time.Now().Add(ttl / 3)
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

// granted notes a grant. G2: no token is handed out twice, but to an owner that asks again
// before the cluster has noticed that its time is over.
func (l *load) granted(g lease.Grant) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if whose, twice := l.tokens[g.Token]; twice && whose != g.Owner {
		l.wrong = append(l.wrong, fmt.Errorf("G2: token %d of %s was granted to %s before", g.Token, g.Owner, whose))
	}
	l.tokens[g.Token] = g.Owner
}

// renew renews g, if there is somebody who can. G3: nobody loses a lease before its time.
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
		l.wrong = append(l.wrong, fmt.Errorf("G3: %s has lost %s with token %d, %v before its time: %w", g.Owner, g.Name, g.Token, g.Remaining(), err))
	}
	return g
}

// put keeps the next number with g.
func (l *load) put(g lease.Grant) {
	l.mu.Lock()
	l.last[g.Name]++
	n := l.last[g.Name]
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if l.cl.Put(ctx, g, fmt.Append(nil, n)) == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.kept[g.Name] = n
	}
}

func (l *load) release(g lease.Grant) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = l.cl.Release(ctx, g) // else it is over with its ttl
}

// acknowledged returns the values that are kept, by name.
func (l *load) acknowledged() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string]int{}
	for name, n := range l.kept {
		all[name] = n
	}
	return all
}

func (l *load) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.tokens)
}
