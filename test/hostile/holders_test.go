package hostile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/lease"
)

// holdEnv makes this test binary a process whose jobs run under leases: attacks are hard work,
// and a holder must not wait for the attacker. Its value is a crew.
const holdEnv = "RAFTLEASE_TEST_HOLD"

// crew is N jobs that run under a lease each, through a client of each address.
type crew struct {
	Addrs []string
	Proof proof         // of the clients
	Probe time.Duration // between the renewals of probe; 0 for none
	N     int
	TTL   time.Duration
}

// news is what has happened to a crew since it last told.
type news struct {
	Began int
	Took  []time.Duration // of renewals
	Lost  []string        // why jobs ended
}

// timed measures the renewals of a client.
type timed struct {
	*client.Client
	tell func(func(*news))
}

// Renew implements lease.Store.
func (s timed) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	start := time.Now()
	next, err := s.Client.Renew(ctx, g, ttl)
	s.tell(func(n *news) { n.Took = append(n.Took, time.Since(start)) })
	return next, err
}

// work runs the jobs of spec until standard input ends, and writes news.
func work(spec string) error {
	var c crew
	if err := json.Unmarshal([]byte(spec), &c); err != nil {
		return err
	}
	var mu sync.Mutex
	var now news
	tell := func(f func(*news)) {
		mu.Lock()
		defer mu.Unlock()
		f(&now)
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	var through []*client.Client
	for _, addr := range c.Addrs {
		cl, err := c.Proof.open(addr)
		if err != nil {
			return err
		}
		defer cl.Close()
		through = append(through, cl)
	}
	var jobs sync.WaitGroup
	for i := range c.N {
		jobs.Go(func() {
			job := lease.Job{Name: fmt.Sprint("held/", i), Owner: fmt.Sprint("holder ", i), TTL: c.TTL}
			err := lease.Run(ctx, timed{through[i%len(through)], tell}, job, func(ctx context.Context, _ lease.Grant) error {
				tell(func(n *news) { n.Began++ })
				<-ctx.Done()
				return context.Cause(ctx)
			})
			if ctx.Err() == nil {
				tell(func(n *news) { n.Lost = append(n.Lost, err.Error()) })
			}
		})
	}
	if c.Probe > 0 {
		for _, addr := range c.Addrs {
			jobs.Go(func() {
				if err := c.probe(ctx, addr, tell); ctx.Err() == nil {
					tell(func(n *news) { n.Lost = append(n.Lost, err.Error()) })
				}
			})
		}
	}
	out, tick := json.NewEncoder(os.Stdout), time.NewTicker(50*time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		mu.Lock()
		last := now
		now = news{}
		mu.Unlock()
		if err := out.Encode(last); err != nil {
			return err
		}
	}
	jobs.Wait()
	return nil
}

// probe renews one more lease at addr again and again: jobs renew too seldom for a 99th
// percentile. It does not wait for answers, which would hide how long a stall was. Every other
// renewal is made by a busy client, which has a link, and the rest by clients that stay with HTTP.
func (c crew) probe(ctx context.Context, addr string, tell func(func(*news))) error {
	var clients []timed
	for range 11 {
		cl, err := c.Proof.open(addr)
		if err != nil {
			return err
		}
		defer cl.Close()
		clients = append(clients, timed{cl, tell})
	}
	g, err := clients[0].Acquire(ctx, "held/probe "+addr, "probe", c.TTL)
	if err != nil {
		return err
	}
	renewals, ctx := errgroup.WithContext(ctx)
	for i, tick := 0, time.Tick(c.Probe); ctx.Err() == nil; i++ {
		cl := clients[0]
		if i%2 == 1 {
			cl = clients[1+i/2%10]
		}
		renewals.Go(func() error {
			_, err := cl.Renew(ctx, g, c.TTL)
			return err
		})
		<-tick
	}
	return renewals.Wait()
}

// holders are what is known of the crew that works on a cluster.
type holders struct {
	mu    sync.Mutex
	began int
	lost  []error
	count int             // of renewals
	took  []time.Duration // the same since the last look
}

// hold runs the jobs of spec, through all members, until the test ends.
func (c *cluster) hold(spec crew) {
	c.t.Helper()
	spec.Addrs = c.addrs
	b, err := json.Marshal(spec)
	if err != nil {
		c.t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env, cmd.Stderr = append(os.Environ(), holdEnv+"="+string(b)), os.Stderr
	stdin, err := cmd.StdinPipe()
	stdout, err2 := cmd.StdoutPipe()
	if err := errors.Join(err, err2, cmd.Start()); err != nil {
		c.t.Fatal(err)
	}
	h, done := &holders{}, make(chan struct{})
	go func() {
		defer close(done)
		h.follow(stdout)
		_ = cmd.Wait() // it has told what there was
	}()
	c.t.Cleanup(func() {
		stdin.Close()
		<-done
	})
	c.holders = h
	c.eventually("all jobs run", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.began == spec.N
	})
}

func (h *holders) follow(out io.Reader) {
	for d := json.NewDecoder(out); ; {
		var n news
		if d.Decode(&n) != nil {
			return
		}
		h.mu.Lock()
		h.began += n.Began
		h.count += len(n.Took)
		h.took = append(h.took, n.Took...)
		for _, why := range n.Lost {
			h.lost = append(h.lost, errors.New(why))
		}
		h.mu.Unlock()
	}
}

// renew waits until some leases were renewed.
func (c *cluster) renew(t testing.TB) {
	t.Helper()
	count := func() int {
		c.holders.mu.Lock()
		defer c.holders.mu.Unlock()
		return c.holders.count + 1000*len(c.holders.lost)
	}
	before := count()
	c.eventually("leases are renewed", func() bool { return count() >= before+5 })
}

// outlast keeps an attack up while leases are renewed: with full force, for a second.
func (c *cluster) outlast(t testing.TB) {
	if *full {
		<-time.After(time.Second)
	}
	c.renew(t)
}

// seen returns how many renewals there were since the last look.
func (h *holders) seen() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.took)
}

// look returns the slow end of the renewals since the last look, and what was lost ever.
func (h *holders) look() (p99, worst time.Duration, n int, lost []error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	took := h.took
	h.took = nil
	slices.Sort(took)
	if len(took) > 0 {
		p99, worst = took[len(took)*99/100], took[len(took)-1]
	}
	return p99, worst, len(took), slices.Clone(h.lost)
}
