//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// request is one request of the load.
type request struct {
	customer, event string
	began, ended    time.Time // ended is zero while the request is in progress
	status          int
	number          uint64
	err             error
}

func (r request) succeeded() bool { return r.status == http.StatusOK && r.err == nil }

func (r request) String() string {
	return fmt.Sprintf("{%s in %q at %s: status %d, number %d and error %v after %v}",
		r.customer, r.event, r.began.Format("15:04:05.000"), r.status, r.number, r.err, r.ended.Sub(r.began).Round(time.Millisecond))
}

// load sends ten requests per second to the replicas in turn, whether or not the earlier ones have ended.
type load struct {
	mu       sync.Mutex
	event    string
	requests []request
}

func startLoad(d *deployment) *load {
	l := new(load)
	ctx := d.t.Context()
	var running sync.WaitGroup
	var turn atomic.Int64
	d.t.Cleanup(running.Wait)
	running.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			running.Go(func() { l.send(ctx, d, &turn) })
		}
	})
	return l
}

// send acts as a load balancer, unless the deployment has a proxy. It tries another replica only if it cannot connect, and so repeats no request.
func (l *load) send(ctx context.Context, d *deployment, turn *atomic.Int64) {
	l.mu.Lock()
	index := len(l.requests)
	r := request{customer: fmt.Sprint("customer-", index), event: l.event, began: time.Now(), err: errors.New("no replica is alive")}
	l.requests = append(l.requests, r)
	l.mu.Unlock()

	for _, addr := range d.targets(int(turn.Add(1))) {
		r.status, r.number, r.err = requestTicket(ctx, addr, r.customer)
		if !errors.Is(r.err, syscall.ECONNREFUSED) {
			break
		}
	}
	r.ended = time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests[index] = r
}

// targets returns the addresses that a request tries, in order.
func (d *deployment) targets(turn int) (addrs []string) {
	if d.proxyAddr != "" {
		return []string{d.proxyAddr}
	}
	for i := range d.replicas {
		if r := d.replicas[(turn+i)%len(d.replicas)]; r.inRotation.Load() {
			addrs = append(addrs, r.httpAddr)
		}
	}
	return addrs
}

// label assigns the requests from now on to an event.
func (l *load) label(event string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.event = event
}

func (l *load) snapshot() []request {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.requests)
}

// awaitCalm waits until six new requests in a row have succeeded and all earlier ones have ended, and returns them all.
func (l *load) awaitCalm(t *testing.T) (ended []request) {
	t.Helper()
	const inARow = 6
	before := len(l.snapshot())
	eventually(t, "all replicas respond", func() bool {
		ended = l.snapshot()
		if i := slices.IndexFunc(ended, func(r request) bool { return r.ended.IsZero() }); i >= 0 {
			ended = ended[:i]
		}
		return len(ended) >= before+inARow && !slices.ContainsFunc(ended[len(ended)-inARow:], func(r request) bool { return !r.succeeded() })
	})
	return ended
}

// checkSafety checks what must hold however slow the machine is.
func checkSafety(t *testing.T, requests []request, executions map[string]int) {
	t.Helper()
	var acknowledged []request
	for _, r := range requests {
		n := executions[r.customer]
		if n > 1 || (r.succeeded() && n == 0) || (r.status == http.StatusServiceUnavailable && n > 0) {
			t.Errorf("a request was executed %d times: %v", n, r)
		}
		if r.succeeded() {
			acknowledged = append(acknowledged, r)
		}
	}
	// If a holder had lost an acknowledged ticket, it would give out that number or a lower one later.
	slices.SortFunc(acknowledged, func(a, b request) int { return cmp.Compare(a.number, b.number) })
	var previous, lastBegun request
	for _, r := range acknowledged {
		if r.number == previous.number {
			t.Errorf("two requests got the same number: %v and %v", previous, r)
		}
		if r.ended.Before(lastBegun.began) {
			t.Errorf("the numbers fell from %v to %v", r, lastBegun)
		}
		previous = r
		if r.began.After(lastBegun.began) {
			lastBegun = r
		}
	}
}
