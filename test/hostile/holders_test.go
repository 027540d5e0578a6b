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

// holdEnv makes this test binary run the holders' jobs. They get their own process, so that the CPU use of the load
// generator does not delay them. Its value is a holderSpec in JSON.
const holdEnv = "RAFTLEASE_TEST_HOLD"

// holderSpec describes N jobs that each run under a lease, spread over one client per address.
type holderSpec struct {
	Addrs       []string
	Credentials credentials   // for the clients
	Probe       time.Duration // interval between the renewals of probe; 0 disables it
	N           int
	TTL         time.Duration
}

// holderReport lists the events in the holder process since its previous report.
type holderReport struct {
	Began int
	Took  []time.Duration // the latency of each renewal
	Lost  []string        // why jobs ended
}

// timedClient measures the latency of a client's renewals.
type timedClient struct {
	*client.Client
	report func(func(*holderReport))
}

// Renew implements lease.Store.
func (s timedClient) Renew(ctx context.Context, g lease.Grant, ttl time.Duration) (lease.Grant, error) {
	start := time.Now()
	next, err := s.Client.Renew(ctx, g, ttl)
	s.report(func(n *holderReport) { n.Took = append(n.Took, time.Since(start)) })
	return next, err
}

// runHolders runs the jobs of spec until standard input ends, and writes reports to standard output.
func runHolders(spec string) error {
	var c holderSpec
	if err := json.Unmarshal([]byte(spec), &c); err != nil {
		return err
	}
	var mu sync.Mutex
	var pending holderReport
	report := func(f func(*holderReport)) {
		mu.Lock()
		defer mu.Unlock()
		f(&pending)
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	var clients []*client.Client
	for _, addr := range c.Addrs {
		cl, err := c.Credentials.open(addr)
		if err != nil {
			return err
		}
		defer cl.Close()
		clients = append(clients, cl)
	}
	var jobs sync.WaitGroup
	for i := range c.N {
		jobs.Go(func() {
			job := lease.Job{Name: fmt.Sprint("held/", i), Owner: fmt.Sprint("holder ", i), TTL: c.TTL}
			err := lease.Run(ctx, timedClient{clients[i%len(clients)], report}, job, func(ctx context.Context, _ lease.Grant) error {
				report(func(n *holderReport) { n.Began++ })
				<-ctx.Done()
				return context.Cause(ctx)
			})
			if ctx.Err() == nil {
				report(func(n *holderReport) { n.Lost = append(n.Lost, err.Error()) })
			}
		})
	}
	if c.Probe > 0 {
		for _, addr := range c.Addrs {
			jobs.Go(func() {
				if err := c.probe(ctx, addr, report); ctx.Err() == nil {
					report(func(n *holderReport) { n.Lost = append(n.Lost, err.Error()) })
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
		last := pending
		pending = holderReport{}
		mu.Unlock()
		if err := out.Encode(last); err != nil {
			return err
		}
	}
	jobs.Wait()
	return nil
}

// probe renews an extra lease at addr at a fixed rate, because the jobs renew too rarely for a 99th percentile. It
// does not wait for responses, which would hide the length of a stall. A busy client with a link makes every other
// renewal, and clients that use only HTTP make the rest.
func (c holderSpec) probe(ctx context.Context, addr string, report func(func(*holderReport))) error {
	var clients []timedClient
	for range 11 {
		cl, err := c.Credentials.open(addr)
		if err != nil {
			return err
		}
		defer cl.Close()
		clients = append(clients, timedClient{cl, report})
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

// holders accumulates the reports of the holder process.
type holders struct {
	mu        sync.Mutex
	began     int
	lost      []error
	count     int             // all renewals so far
	latencies []time.Duration // their latencies since the last takeStats
}

// startHolders runs the jobs of spec, through all members, until the test ends.
func (c *cluster) startHolders(spec holderSpec) {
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
		h.readReports(stdout)
		_ = cmd.Wait() // the reports show any failure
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

func (h *holders) readReports(out io.Reader) {
	for d := json.NewDecoder(out); ; {
		var n holderReport
		if d.Decode(&n) != nil {
			return
		}
		h.mu.Lock()
		h.began += n.Began
		h.count += len(n.Took)
		h.latencies = append(h.latencies, n.Took...)
		for _, why := range n.Lost {
			h.lost = append(h.lost, errors.New(why))
		}
		h.mu.Unlock()
	}
}

// awaitRenewals waits until some leases have been renewed.
func (c *cluster) awaitRenewals(t testing.TB) {
	t.Helper()
	count := func() int {
		c.holders.mu.Lock()
		defer c.holders.mu.Unlock()
		return c.holders.count + 1000*len(c.holders.lost)
	}
	before := count()
	c.eventually("leases are renewed", func() bool { return count() >= before+5 })
}

// sustainLoad keeps a load running while leases are renewed, and at full size for at least a second.
func (c *cluster) sustainLoad(t testing.TB) {
	if *full {
		<-time.After(time.Second)
	}
	c.awaitRenewals(t)
}

// sampleCount returns the number of renewals since the last takeStats.
func (h *holders) sampleCount() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.latencies)
}

// takeStats returns the latency of the renewals since its last call, and all losses so far.
func (h *holders) takeStats() (p99, worst time.Duration, n int, lost []error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	took := h.latencies
	h.latencies = nil
	slices.Sort(took)
	if len(took) > 0 {
		p99, worst = took[len(took)*99/100], took[len(took)-1]
	}
	return p99, worst, len(took), slices.Clone(h.lost)
}
