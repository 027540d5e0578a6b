package granter

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftlease/raftlease/internal/clock"
	"github.com/raftlease/raftlease/internal/state"
	"github.com/raftlease/raftlease/lease"
)

// believed is one answer that made an owner believe: from when it was sent, for
// how long.
type believed struct {
	name, owner string
	token       uint64
	sent, until time.Time
}

// oracle collects what owners were told, and checks it against the log.
type oracle struct {
	mu       sync.Mutex
	beliefs  []believed
	released map[uint64]time.Time // when the release of a token was first sent
	lost     []believed           // refusals of renewals: sent, and answered at until
}

func (o *oracle) believe(name, owner string, token uint64, sent time.Time, parked, ttl time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.beliefs = append(o.beliefs, believed{name, owner, token, sent, sent.Add(lease.Shorter(parked) + lease.Shorter(ttl))})
}

func (o *oracle) release(token uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, twice := o.released[token]; !twice {
		o.released[token] = time.Now()
	}
}

func (o *oracle) lose(name, owner string, token uint64, sent time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lost = append(o.lost, believed{name, owner, token, sent, time.Now()})
}

// check proves G1, G2 and G3 over a whole run: the tokens of the log rise, no
// name is granted while an owner believes in an earlier token, and no grant is
// ended or refused before that.
func (o *oracle) check(t testing.TB, log []appended) {
	t.Helper()
	end := map[uint64]time.Time{} // of each token
	last := uint64(0)
	for _, a := range log {
		for _, r := range a.results {
			if r.Code == state.OK && r.New {
				if r.Lease.Token <= last {
					t.Errorf("G2: token %d after %d", r.Lease.Token, last)
				}
				last = r.Lease.Token
			}
			for _, l := range r.Ended {
				end[l.Token] = a.at
			}
		}
	}
	for _, b := range o.beliefs {
		at, ended := end[b.token]
		if sent, own := o.released[b.token]; own && !at.Before(sent) {
			continue
		}
		if ended && at.Before(b.until) {
			t.Errorf("G3: %q of %q with token %d ended %v before its owner stopped believing (sent %v)",
				b.name, b.owner, b.token, b.until.Sub(at), b.sent.Format("05.000"))
		}
		for _, l := range o.lost {
			if l.token == b.token && b.sent.Before(l.sent) && l.until.Before(b.until) {
				t.Errorf("G5: %q of %q with token %d was refused %v too early", b.name, b.owner, b.token, b.until.Sub(l.until))
			}
		}
	}
}

// chaos is one random run.
type chaos struct {
	*world
	oracle
	rmu  sync.Mutex
	rand *rand.Rand
	old  *Granter // the leader before; it may not know yet
}

func (c *chaos) n(n int) int {
	c.rmu.Lock()
	defer c.rmu.Unlock()
	return c.rand.IntN(n)
}

func (c *chaos) ms(n int) time.Duration { return time.Duration(c.n(n)) * time.Millisecond }

// ask sends one request to the leader, now and then to the one before.
func (c *chaos) ask(ctx context.Context, r Request) (Answer, error) {
	g := c.leader()
	c.rmu.Lock()
	if c.old != nil && c.rand.IntN(4) == 0 {
		g = c.old
	}
	c.rmu.Unlock()
	got := ask(ctx, g, r)
	return got.Answer, got.err
}

const owners = 8

// lengths of leases that owners ask for.
var lengths = []time.Duration{time.Second, 4500 * time.Millisecond, 5 * time.Second, time.Minute}

// owner acts at random for one owner until ctx ends. It waits for no answer, so
// that calls with very different ttls are under way at once, as those of several
// processes that share an owner; and then it may be silent for longer than a
// lease lasts. Either is needed to see a promise that a take-over does not know.
func (c *chaos) owner(ctx context.Context, owner string) {
	var tokens sync.Map // by name
	var wg sync.WaitGroup
	defer wg.Wait()
	for ctx.Err() == nil {
		name := fmt.Sprint("l", c.n(4))
		for range 1 + c.n(5) {
			length := lengths[c.n(len(lengths))]
			own, cancel := context.WithTimeout(ctx, []time.Duration{3 * time.Second, 8 * time.Second, 20 * time.Millisecond}[c.n(3)])
			wg.Go(func() {
				defer cancel()
				c.step(own, name, owner, length, &tokens)
			})
			time.Sleep(c.ms([]int{3, 1500}[c.n(2)]))
		}
		time.Sleep(c.ms([]int{1000, 20000}[c.n(2)]))
	}
}

func (c *chaos) step(ctx context.Context, name, owner string, length time.Duration, tokens *sync.Map) {
	v, _ := tokens.LoadOrStore(name, uint64(0))
	held, sent := v.(uint64), time.Now()
	switch k := c.n(10); {
	case k == 0 && c.n(2) == 0:
		r := allOf(owner, length, name, "l0", "l3")
		if name == "l0" || name == "l3" {
			r.Names = r.Names[1:]
		}
		a, err := c.ask(ctx, r)
		for i, token := range a.Tokens {
			if err == nil {
				tokens.Store(r.Names[i], token)
				c.believe(r.Names[i], owner, token, sent, 0, a.TTL)
			}
		}
	case held == 0 || k == 0:
		r := acquireOf(name, owner, length)
		r.Wait = c.n(2) == 0
		if a, err := c.ask(ctx, r); err == nil {
			tokens.Store(name, a.Token)
			c.believe(name, owner, a.Token, sent, a.Parked, a.TTL)
		}
	case k <= 3:
		c.oracle.release(held)
		_, _ = c.ask(ctx, releaseOf(name, owner, held))
		tokens.CompareAndDelete(name, held)
	case k == 4:
		_, _ = c.ask(ctx, handoverTo(name, fmt.Sprint("o", c.n(owners))))
	default:
		switch _, err := c.ask(ctx, renewOf(name, owner, held, length)); {
		case errors.Is(err, lease.ErrLost):
			c.lose(name, owner, held, sent)
			tokens.CompareAndDelete(name, held)
		case err == nil:
			c.believe(name, owner, held, sent, 0, length)
		}
	}
}

// fate chooses what befalls an entry: mostly nothing.
func (c *chaos) fate(state.Entry) fate {
	switch c.n(40) {
	case 0:
		return fate{refuse: errQueueFull}
	case 1:
		return fate{fail: errStrange} // an unknown outcome that does not end the term
	case 2, 3, 4, 5, 6, 7, 8, 9:
		return fate{late: c.ms(3000)}
	case 10:
		if c.n(5) == 0 { // and all that follows is refused until the next election
			return fate{fail: errDeposed}
		}
	}
	return fate{late: c.ms([]int{5, 5, 1500}[c.n(3)])}
}

// elections gives the lead to one of two nodes now and then. The one before it
// goes on until it notices.
func (c *chaos) elections(ctx context.Context) {
	term := uint64(1)
	for ctx.Err() == nil {
		time.Sleep(2*time.Second + c.ms(8000))
		term += uint64(1 + c.n(2))
		c.quorum.set(func(q *fakeQuorum) { q.promised = term }) // voted, and not yet applied
		time.Sleep(c.ms(500))
		// Rates of the granters' clocks differ by no more than the drift allowed for.
		c.clock = rated(clock.Monotonic(), 0.99+float64(c.n(11))/1000)
		old := c.leader()
		c.lead(fmt.Sprint("n", 1+c.n(2)), term)
		c.rmu.Lock()
		c.old = old
		c.rmu.Unlock()
	}
}

// G1, G2, G3, G5: owners, faults and elections at random.
func TestGranter_RandomRuns(t *testing.T) {
	runs := 100
	if testing.Short() {
		runs = 10
	}
	for seed := range runs {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := randomRun(t, rand.NewPCG(uint64(seed), 1), 3*time.Minute)
				if grants := c.log.machine.NextToken(); grants < 5 || len(c.beliefs) < 20 {
					t.Errorf("%d grants and %d answers: the run is too idle to prove anything", grants, len(c.beliefs))
				}
			})
			if t.Failed() {
				t.FailNow()
			}
		})
	}
}

// chosen is a source of randomness that a fuzzer chooses, as far as that goes.
type chosen struct {
	data []byte
	rest rand.Source
}

func (c *chosen) Uint64() uint64 {
	if len(c.data) == 0 {
		return c.rest.Uint64()
	}
	n := c.data[0]
	c.data = c.data[1:]
	return uint64(n) * 0x0101010101010101
}

// FuzzGranter lets the fuzzer choose what owners do, when, what befalls the log,
// and who leads.
func FuzzGranter(f *testing.F) { // G1, G2, G3, G5
	f.Add([]byte(nil))
	f.Add([]byte("acquire, renew, expire, elect; acquire, renew, expire, elect"))
	f.Add([]byte{0, 255, 128, 3, 77, 200, 9, 31, 64, 250, 1, 2, 90, 160, 240, 17})
	f.Fuzz(func(t *testing.T, data []byte) {
		synctest.Test(t, func(t *testing.T) { randomRun(t, &chosen{data, rand.NewPCG(1, 2)}, time.Minute) })
	})
}

// randomRun is one run of that length.
func randomRun(t *testing.T, source rand.Source, length time.Duration) *chaos {
	c := &chaos{world: newWorld(t), oracle: oracle{released: map[uint64]time.Time{}}, rand: rand.New(source)}
	c.log.set(c.fate)
	c.lead("n1", 1)
	ctx, cancel := context.WithTimeout(t.Context(), length)
	defer cancel()
	var wg sync.WaitGroup
	for i := range owners {
		wg.Go(func() { c.owner(ctx, fmt.Sprint("o", i)) })
	}
	wg.Go(func() { c.elections(ctx) })
	wg.Wait()
	c.log.set(nil)
	c.lead("n1", c.leader().Term()+1) // the last one may have been deposed
	time.Sleep(65 * time.Second)      // more than the longest ttl: what nobody renews has ended
	for l := range c.log.machine.Snapshot().All("") {
		t.Errorf("%q is still held by %q with token %d, want everything ended", l.Name, l.Owner, l.Token)
	}
	c.check(t, c.log.history())
	return c
}
