package overload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/testkit/holder"
	"github.com/raftlease/raftlease/internal/testkit/process"
	"github.com/raftlease/raftlease/lease"
)

// holderSpecEnv names the environment variable that makes this test binary run the holders' jobs instead of tests. Its
// value is a holderSpec in JSON. The jobs get their own process, so that the load generator's CPU use does not delay
// them.
const holderSpecEnv = "RAFTLEASE_TEST_HOLD"

// holderSpec describes N jobs that each run under a lease, spread over one client per address.
type holderSpec struct {
	Addrs       []string
	Credentials credentials   // the credentials of the clients
	Probe       time.Duration // the interval between the renewals of runLatencyProbe; 0 disables them
	N           int
	TTL         time.Duration
}

// holderReport lists the events in the holder process since its previous report.
type holderReport struct {
	Began  int
	Took   []time.Duration // the latency of each renewal
	Late   []string        // the errors of holders whose renewals did not succeed in time
	Faults []string        // the errors of holders that lost their leases for any other reason
}

// addError records the error with which a holder has ended, if any.
func (r *holderReport) addError(err error) {
	if errors.Is(err, holder.ErrLate) {
		r.Late = append(r.Late, err.Error())
	} else if err != nil {
		r.Faults = append(r.Faults, err.Error())
	}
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

// runHolders runs the jobs of c until standard input ends, and writes reports to standard output.
func runHolders(c holderSpec) error {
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
			err := holder.Hold(ctx, timedClient{clients[i%len(clients)], report}, job, func() {
				report(func(n *holderReport) { n.Began++ })
			})
			report(func(n *holderReport) { n.addError(err) })
		})
	}
	if c.Probe > 0 {
		for _, addr := range c.Addrs {
			jobs.Go(func() {
				if err := c.runLatencyProbe(ctx, addr, report); ctx.Err() == nil {
					report(func(n *holderReport) { n.addError(err) })
				}
			})
		}
	}
	out, tick := json.NewEncoder(os.Stdout), time.NewTicker(50*time.Millisecond)
	defer tick.Stop()
	for ended := false; !ended; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			jobs.Wait() // each job reports its last renewal
			ended = true
		}
		mu.Lock()
		last := pending
		pending = holderReport{}
		mu.Unlock()
		if err := out.Encode(last); err != nil {
			return err
		}
	}
	return nil
}

// runLatencyProbe renews an extra lease through addr at a fixed rate, because the jobs renew too rarely to give a 99th
// percentile. It sends each renewal without waiting for the previous response, since waiting would hide the length of a
// stall. Half of the renewals come from one busy client, which uses a multiplexed connection (a link). The rest come
// from ten clients that use only HTTP.
func (c holderSpec) runLatencyProbe(ctx context.Context, addr string, report func(func(*holderReport))) error {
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
	var latest atomic.Pointer[lease.Grant]
	latest.Store(&g)
	renewals, ctx := errgroup.WithContext(ctx)
	for i, tick := 0, time.Tick(c.Probe); ctx.Err() == nil; i++ {
		cl := clients[0]
		if i%2 == 1 {
			cl = clients[1+i/2%10]
		}
		renewals.Go(func() error {
			next, err := cl.Renew(ctx, *latest.Load(), c.TTL) // a renewal gives up at the deadline of its grant
			switch {
			case err == nil:
				latest.Store(&next)
				return nil
			case errors.Is(err, lease.ErrLost):
				return holder.ExplainLoss(*latest.Load(), err)
			}
			return fmt.Errorf("%w: %w", holder.ErrLate, err) // the lease is not lost, but the client has given up
		})
		<-tick
	}
	return renewals.Wait()
}

// holderStats accumulates the reports of the process that runs the holders' jobs.
type holderStats struct {
	t testing.TB

	mu           sync.Mutex
	startedJobs  int
	losses       []error
	renewalCount int             // the number of renewals so far
	latencies    []time.Duration // the latencies of the renewals since the last takeStats
}

// startHolders starts a process that runs the jobs of spec until the test ends, and waits until all hold their leases.
// The jobs are distributed over all members. The test fails if one loses its lease for any reason but a late renewal.
func (c *cluster) startHolders(spec holderSpec) {
	c.t.Helper()
	spec.Addrs = c.processes.AddrList()
	h := &holderStats{t: c.t}
	p := process.Options{OnLine: process.DecodeJSON(h.addReport)}.Start(c.t, process.Self(c.t, holderSpecEnv, spec))
	c.t.Cleanup(func() {
		p.Stdin.Close()
		<-p.Done() // the reports show any failure
	})
	c.holders = h
	c.eventually("all jobs run", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.startedJobs == spec.N
	})
}

func (h *holderStats) addReport(r holderReport) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.startedJobs += r.Began
	h.renewalCount += len(r.Took)
	h.latencies = append(h.latencies, r.Took...)
	if len(r.Faults) > 0 {
		h.t.Errorf("%d holders lost their leases although no renewal was late, the first: %s", len(r.Faults), r.Faults[0])
	}
	for _, why := range slices.Concat(r.Faults, r.Late) {
		h.losses = append(h.losses, errors.New(why))
	}
}

// awaitRenewals waits until the holders have made five more renewals, or one of them has lost its lease.
func (c *cluster) awaitRenewals(t testing.TB) {
	t.Helper()
	count := func() int {
		c.holders.mu.Lock()
		defer c.holders.mu.Unlock()
		return c.holders.renewalCount + 1000*len(c.holders.losses)
	}
	before := count()
	c.eventually("leases are renewed", func() bool { return count() >= before+5 })
}

// sustainLoad blocks until the holders have renewed some leases, so that the caller's load overlaps with renewals. With
// -overload.full, it waits at least one second.
func (c *cluster) sustainLoad(t testing.TB) {
	if *fullSize {
		<-time.After(time.Second)
	}
	c.awaitRenewals(t)
}

// sampleCount returns the number of renewals since the last takeStats.
func (h *holderStats) sampleCount() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.latencies)
}

// takeStats returns the 99th percentile, the maximum and the number of the renewal latencies since its last call. It
// also returns the errors of all leases lost so far.
func (h *holderStats) takeStats() (p99, worst time.Duration, n int, lost []error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	took := h.latencies
	h.latencies = nil
	slices.Sort(took)
	if len(took) > 0 {
		p99, worst = took[len(took)*99/100], took[len(took)-1]
	}
	return p99, worst, len(took), slices.Clone(h.losses)
}
